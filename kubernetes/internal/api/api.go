// SPDX-License-Identifier: Apache-2.0

// Package api is a small client of the Kubernetes API, for the service account of its pod.
// It takes the place of client-go, which is many times the size of everything else here.
package api

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"time"
)

const (
	account      = "/var/run/secrets/kubernetes.io/serviceaccount/"
	callTime     = 30 * time.Second
	watchSeconds = 600
)

// Object is JSON on its way to the server.
type Object = map[string]any

// Meta is the metadata of an object.
type Meta struct {
	Name, Namespace, UID, ResourceVersion, DeletionTimestamp string
	Annotations, Labels                                      map[string]string
	Finalizers                                               []string
}

// Client may be used by several goroutines.
type Client struct {
	Namespace string // of this pod
	server    string
	tokenFile string
	http      *http.Client
}

// Error is a refusal of the server.
type Error struct {
	Code    int
	Message string
}

func (e *Error) Error() string { return e.Message }

func hasCode(err error, code int) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Code == code
}

// NotFound reports whether the object does not exist.
func NotFound(err error) bool { return hasCode(err, http.StatusNotFound) }

// Conflict reports whether the object exists already, or has changed.
func Conflict(err error) bool { return hasCode(err, http.StatusConflict) }

// New reads the service account.
func New() (*Client, error) {
	authority, err := os.ReadFile(account + "ca.crt")
	if err != nil {
		return nil, fmt.Errorf("this runs in a pod with a service account: %w", err)
	}
	namespace, err := os.ReadFile(account + "namespace")
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority)
	return &Client{
		Namespace: string(namespace),
		tokenFile: account + "token",
		server:    "https://" + net.JoinHostPort(os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT")),
		http: &http.Client{Transport: &http.Transport{
			TLSClientConfig:   &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12},
			ForceAttemptHTTP2: true,
			HTTP2:             &http.HTTP2Config{SendPingTimeout: callTime},
		}},
	}, nil
}

// At speaks to a server that wants no token, as in tests.
func At(server, namespace string) *Client {
	return &Client{Namespace: namespace, server: server, tokenFile: os.DevNull, http: http.DefaultClient}
}

// Core is the path of a resource in a namespace, such as "secrets/key".
func Core(namespace, resource string) string {
	return "/api/v1/namespaces/" + namespace + "/" + resource
}

// Apps is the same for DaemonSets, Deployments and StatefulSets.
func Apps(namespace, resource string) string {
	return "/apis/apps/v1/namespaces/" + namespace + "/" + resource
}

func (c *Client) send(ctx context.Context, method, path string, body any) (io.ReadCloser, error) {
	var text bytes.Buffer
	if body != nil {
		if err := json.NewEncoder(&text).Encode(body); err != nil {
			return nil, err
		}
	}
	request, err := http.NewRequestWithContext(ctx, method, c.server+path, &text)
	if err != nil {
		return nil, err
	}
	token, err := os.ReadFile(c.tokenFile) // the kubelet replaces it every hour
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+string(token))
	request.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		request.Header.Set("Content-Type", "application/merge-patch+json")
	}
	response, err := c.http.Do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode < http.StatusMultipleChoices {
		return response.Body, nil
	}
	defer response.Body.Close()
	refusal := &Error{Message: method + " " + path + ": " + response.Status}
	_ = json.NewDecoder(response.Body).Decode(refusal) // a proxy may answer in another form
	refusal.Code = response.StatusCode
	return nil, refusal
}

func (c *Client) call(ctx context.Context, method, path string, body, answer any) error {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	stream, err := c.send(ctx, method, path, body)
	if err != nil {
		return err
	}
	defer stream.Close()
	if answer == nil {
		answer = io.Discard
	}
	if to, ok := answer.(io.Writer); ok {
		_, err = io.Copy(to, stream)
		return err
	}
	return json.NewDecoder(stream).Decode(answer)
}

// Get reads an object or a list. An io.Writer gets the answer as it is.
func (c *Client) Get(ctx context.Context, path string, answer any) error {
	return c.call(ctx, http.MethodGet, path, nil, answer)
}

// Create adds an object to a collection.
func (c *Client) Create(ctx context.Context, path string, object Object) error {
	return c.call(ctx, http.MethodPost, path, object, nil)
}

// Patch merges changes into an object. With metadata.resourceVersion it is conditional.
func (c *Client) Patch(ctx context.Context, path string, changes Object) error {
	return c.call(ctx, http.MethodPatch, path, changes, nil)
}

// Delete succeeds also if the object is gone already.
func (c *Client) Delete(ctx context.Context, path string) error {
	if err := c.call(ctx, http.MethodDelete, path, nil, nil); !NotFound(err) {
		return err
	}
	return nil
}

// Watch calls seen for every object of a collection and for each change, until ctx ends.
// The objects may be out of date. It begins anew every ten minutes and after errors. state hears whether the server answers.
func Watch[T any](ctx context.Context, c *Client, path string, seen func(*T), state func(up bool)) {
	for ctx.Err() == nil {
		if err := watchOnce(ctx, c, path, seen, state); err != nil && ctx.Err() == nil {
			state(false)
			log.Printf("watch %s: %v", path, err)
		}
		time.Sleep(time.Second)
	}
}

func watchOnce[T any](ctx context.Context, c *Client, path string, seen func(*T), state func(up bool)) error {
	stream, err := c.send(ctx, http.MethodGet, fmt.Sprintf("%s?watch=1&resourceVersion=0&timeoutSeconds=%d", path, watchSeconds), nil)
	if err != nil {
		return err
	}
	defer stream.Close()
	state(true)
	for events := json.NewDecoder(stream); ; {
		var event struct {
			Type   string
			Object json.RawMessage
		}
		var object T
		switch err := events.Decode(&event); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case event.Type == "ERROR":
			return errors.New(string(event.Object))
		}
		if err := json.Unmarshal(event.Object, &object); err != nil {
			return err
		}
		seen(&object)
	}
}
