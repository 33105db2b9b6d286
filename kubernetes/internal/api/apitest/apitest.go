// SPDX-License-Identifier: Apache-2.0

// Package apitest is an API server in memory. It keeps JSON under paths, and knows no kinds, selectors or rights.
package apitest

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"

	"curvine/kubernetes/internal/api"
)

// Server ends with its test.
type Server struct {
	*api.Client
	lock    sync.Mutex
	objects map[string]any
	deleted []string
}

// New serves the namespace ns.
func New(t *testing.T) *Server {
	s := &Server{objects: map[string]any{}}
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	s.Client = api.At(server.URL, "ns")
	return s
}

// Put stores JSON, or else plain text. A path with a query answers only that query.
func (s *Server) Put(path, text string) {
	s.lock.Lock()
	defer s.lock.Unlock()
	var object any = text
	_ = json.Unmarshal([]byte(text), &object)
	s.objects[path] = object
}

// Deleted returns the paths of all deletions so far.
func (s *Server) Deleted() []string {
	s.lock.Lock()
	defer s.lock.Unlock()
	return slices.Clone(s.deleted)
}

// merge follows RFC 7386.
func merge(old, patch any) any {
	changes, ok := patch.(api.Object)
	if !ok {
		return patch
	}
	object, ok := old.(api.Object)
	if !ok {
		object = api.Object{}
	}
	for name, value := range changes {
		if object[name] = merge(object[name], value); value == nil {
			delete(object, name)
		}
	}
	return object
}

func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.lock.Lock()
	defer s.lock.Unlock()
	var body api.Object
	_ = json.NewDecoder(r.Body).Decode(&body)
	path := r.URL.Path
	if r.Method == http.MethodPost {
		path += "/" + body["metadata"].(api.Object)["name"].(string)
	} else if s.objects[r.URL.RequestURI()] != nil {
		path = r.URL.RequestURI()
	}
	switch object := s.objects[path]; {
	case r.Method == http.MethodDelete:
		s.deleted = append(s.deleted, r.URL.RequestURI())
		delete(s.objects, path)
	case r.Method == http.MethodPost && object != nil:
		w.WriteHeader(http.StatusConflict)
	case r.Method != http.MethodPost && object == nil:
		w.WriteHeader(http.StatusNotFound)
	case r.Method != http.MethodGet:
		s.objects[path] = merge(object, body)
	default:
		if text, ok := object.(string); ok {
			_, _ = w.Write([]byte(text))
		} else {
			_ = json.NewEncoder(w).Encode(object)
		}
	}
}
