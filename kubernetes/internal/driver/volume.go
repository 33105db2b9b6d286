// SPDX-License-Identifier: Apache-2.0

package driver

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"curvine/kubernetes/internal/cv"
)

// The first word of a handle, KIND@PARENT@NAME. Handles are stored in PersistentVolumes, so these words stay.
const (
	kindDirectory = "dir"    // PARENT/NAME; deleted with its claim, unless a bucket has it
	kindPurge     = "purge"  // the same, and deleted in the bucket too
	kindBucket    = "bucket" // all of the read-only bucket at PARENT; never deleted
)

const (
	volumesDir = "/volumes"
	bucketsDir = "/buckets"
	nameMax    = 63
)

type handle struct{ kind, parent, name string }

func (h handle) String() string { return h.kind + "@" + h.parent + "@" + h.name }

func (h handle) path() string {
	if h.kind == kindBucket {
		return h.parent
	}
	return path.Join(h.parent, h.name)
}

func parseHandle(id string) (handle, bool) {
	kind, rest, _ := strings.Cut(id, "@")
	parent, name, found := strings.CutLast(rest, "@")
	if !found {
		return handle{}, false
	}
	h := handle{kind, parent, name}
	return h, slices.Contains([]string{kindDirectory, kindPurge, kindBucket}, h.kind) && isPath(h.parent) && isName(h.name)
}

func isName(name string) bool {
	return name != "" && name != "." && name != ".." && len(name) <= 255 &&
		!strings.ContainsFunc(name, func(c rune) bool { return c == '/' || c < ' ' })
}

func isPath(p string) bool {
	rest, absolute := strings.CutPrefix(p, "/")
	return absolute && (rest == "" || !slices.ContainsFunc(strings.Split(rest, "/"), func(n string) bool { return !isName(n) }))
}

// within reports whether p is top or lies below it.
func within(p, top string) bool {
	return p == top || strings.HasPrefix(p, strings.TrimSuffix(top, "/")+"/")
}

var unusual = regexp.MustCompile(`[^A-Za-z0-9._-]+`)

// shortName leaves plain names alone, and keeps others apart by a hash.
func shortName(text string) string {
	plain := unusual.ReplaceAllString(text, "-")
	if plain == text && len(text) <= nameMax {
		return text
	}
	sum := sha256.Sum256([]byte(text))
	return fmt.Sprintf("%.*s-%x", nameMax-17, plain, sum[:8])
}

// parameters are those of a StorageClass, or the attributes of a static volume.
type parameters struct {
	path          string
	mustExist     bool
	mode          uint64 // of a new directory
	filesMax      uint64
	deleteObjects bool
	bucket        string
	bucketMode    string
	bucketParams  map[string]string
	freeze        string
	readOnly      bool // a volume of a read-only bucket
	ownKeys       bool // the volume has a Secret, so it never gets the daemons' identity
	shared        bool // a static volume whose attachment others may use
}

var (
	classNames  = []string{"fs-path", "path-type", "directory-mode", "max-files", "bucket", "bucket-mode", "freeze", "delete-objects"}
	staticNames = []string{"curvine-path", "path-type", "directory-mode", "bucket", "bucket-mode", "freeze"}
	bucketModes = map[string][]string{"read-only": {"--mode", "cache"}, "rw": {"--rw"}, "fs": {"--mode", "fs"}}
	paramName   = regexp.MustCompile(`^[a-z][a-z0-9_]*$`)
	// Parameters of a bucket that only a Secret may have, and the others that it may have.
	secretNames = []string{"secret_key", "session_token", "delegation_token", "authorization",
		"account_key", "sas_token", "connection_string", "client_secret", "credentials_json", "token"}
	besideNames = []string{"access_key", "region", "endpoint", "account", "tenant_id", "client_id"}
	// Other names in a Secret.
	awsNames = map[string]string{
		"AWS_ACCESS_KEY_ID": "access_key", "AWS_SECRET_ACCESS_KEY": "secret_key", "AWS_SESSION_TOKEN": "session_token",
		"AWS_REGION": "region", "AWS_DEFAULT_REGION": "region", "AWS_ENDPOINT_URL": "endpoint",
		"HF_TOKEN": "token",
	}
)

func (p *parameters) set(name, value string) (expected string) {
	var err error
	switch name {
	case "fs-path", "curvine-path":
		if p.path = value; value != "/" {
			p.path = strings.TrimSuffix(value, "/")
		}
		if !isPath(p.path) {
			return `an absolute path without "." and ".."`
		}
	case "path-type":
		if p.mustExist = value == "Directory"; !p.mustExist && value != "DirectoryOrCreate" {
			return "Directory or DirectoryOrCreate"
		}
	case "directory-mode":
		if p.mode, err = strconv.ParseUint(value, 8, 12); err != nil {
			return "an octal mode such as 0770"
		}
	case "max-files":
		if p.filesMax, err = strconv.ParseUint(value, 10, 63); err != nil {
			return "a number"
		}
	case "delete-objects":
		if p.deleteObjects = value == "true"; !p.deleteObjects && value != "false" {
			return "true or false"
		}
	case "bucket":
		if p.bucket = value; !strings.Contains(value, "://") || value[0] < 'a' || value[0] > 'z' {
			return "a URI such as s3://bucket/prefix"
		}
	case "freeze":
		return p.setFreeze(value)
	case "bucket-mode":
		if p.bucketMode = value; bucketModes[value] == nil {
			return "read-only, rw or fs"
		}
	}
	return ""
}

// parse fills in p, which has the defaults.
func (p *parameters) parse(ctx context.Context, given map[string]string, known []string) error {
	p.mode, p.bucketMode, p.bucketParams = 0o777, "read-only", map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		param, ofBucket := strings.CutPrefix(name, "bucket.")
		switch value := given[name]; {
		case strings.HasPrefix(name, "csi.storage.k8s.io/"), strings.HasPrefix(name, "storage.kubernetes.io/"):
		case (ofBucket || name == "bucket-mode" || name == "delete-objects") && given["bucket"] == "":
			return invalid("the parameter %q needs the parameter \"bucket\"", name)
		case ofBucket && slices.Contains(secretNames, param):
			return invalid("others can read the parameter %q: put %s into a Secret", name, param)
		case ofBucket:
			p.bucketParams[param] = value
		case name == "master-addrs":
			if err := checkMasters(ctx, value); err != nil {
				return err
			}
		case !slices.Contains(known, name):
			return invalid("unknown parameter %q; there are %s, bucket.NAME and master-addrs", name, strings.Join(known, ", "))
		default:
			if expected := p.set(name, value); expected != "" {
				return invalid("the parameter %s is %q: expected %s", name, value, expected)
			}
		}
	}
	return p.checkFreeze()
}

// checkMasters refuses a volume of another cluster: a node has one mount for each driver.
func checkMasters(ctx context.Context, list string) error {
	var rows []struct{ Value []string }
	if err := cv.Ask(ctx, &rows, "config", "show", "cluster.masters"); err != nil {
		return err
	}
	var ours []string
	for _, row := range rows {
		ours = append(ours, row.Value...)
	}
	for address := range strings.SplitSeq(list, ",") {
		if slices.Contains(ours, strings.TrimSpace(address)) {
			return nil
		}
	}
	return invalid("master-addrs is %q, but this driver serves the cluster at %s: leave the parameter out, "+
		"or install the chart once more for that cluster", list, strings.Join(ours, ","))
}

// addSecret adds the keys to the bucket's parameters. A tenant may own the Secret, so it overrules nothing that the
// administrator has written, and cannot send the requests of other volumes elsewhere.
func (p *parameters) addSecret(secret map[string]string) error {
	if p.bucket == "" {
		return nil
	}
	p.ownKeys = p.ownKeys || len(secret) > 0
	for _, given := range slices.Sorted(maps.Keys(secret)) {
		name := cmp.Or(awsNames[given], given)
		switch _, has := p.bucketParams[name]; {
		case !slices.Contains(secretNames, name) && !slices.Contains(besideNames, name):
			return invalid("the Secret has the item %q; expected access_key and secret_key, or AWS_ACCESS_KEY_ID and "+
				"AWS_SECRET_ACCESS_KEY. Other parameters are written as bucket.NAME", given)
		case has:
		case name == "endpoint" && p.shared:
			return invalid("the Secret has the item %q: a volume with curvine-path takes that only as bucket.endpoint", given)
		case (name == "account" || name == "connection_string") && p.shared:
			return invalid("the Secret has the item %q: a volume with curvine-path takes the account only as bucket.account", given)
		case name == "credentials_json": // JSON has line ends only between its values
			p.bucketParams[name] = strings.NewReplacer("\r", "", "\n", "").Replace(secret[given])
		default:
			p.bucketParams[name] = strings.TrimSpace(secret[given])
		}
	}
	return nil
}

// attach attaches the bucket at p.path, or gives it new keys. The keys go through a pipe.
func (p *parameters) attach(ctx context.Context) error {
	var lines strings.Builder
	for name, value := range p.bucketParams {
		quote := `"`
		if strings.Contains(value, quote) {
			quote = `'`
		}
		if !paramName.MatchString(name) {
			return invalid("%q is no parameter of a bucket", name)
		}
		if strings.ContainsAny(value, "\x00\r\n"+quote) {
			return invalid("the bucket's parameter %s has several lines, or both kinds of quotes", name)
		}
		lines.WriteString(name + "=" + quote + value + quote + "\n")
	}
	args := append([]string{"--timeout", "30s", "mount", "--param-file", "/dev/stdin"}, bucketModes[p.bucketMode]...)
	if p.ownKeys {
		args = append(args, "--no-daemon-identity")
	}
	args = append(args, p.bucket, ":"+p.path)
	_, err := cv.Program(ctx, lines.String(), "cv", args...)
	if err != nil && !isOutage(err) && p.isAttached(ctx) { // another node may have been faster
		_, err = cv.Program(ctx, lines.String(), "cv", args...)
	}
	return err
}

// isOutage reports whether the store gave no answer. A refusal of the keys is an answer.
func isOutage(err error) bool {
	return cv.Is(err, "CV_UNREACHABLE") || cv.Is(err, "CV_DEADLINE") || cv.Is(err, "CV_UFS_FAILED")
}

// servesFromCache reports whether a pod can start although attach() has failed.
func (p *parameters) servesFromCache(ctx context.Context, err error) bool {
	buckets, _ := cv.Buckets(ctx)
	return isOutage(err) && slices.ContainsFunc(buckets, func(a cv.Attachment) bool {
		return a.Path == p.path && strings.TrimSuffix(a.Where, "/") == strings.TrimSuffix(p.bucket, "/")
	})
}

func (p *parameters) isAttached(ctx context.Context) bool {
	buckets, _ := cv.Buckets(ctx)
	return slices.ContainsFunc(buckets, func(a cv.Attachment) bool { return a.Path == p.path })
}

// OwnAttachment returns where a static volume attaches a bucket for itself alone, or "".
func OwnAttachment(id string, attributes map[string]string) string {
	if attributes["bucket"] == "" || attributes["curvine-path"] != "" || !isName(id) {
		return ""
	}
	return path.Join(bucketsDir, id)
}
