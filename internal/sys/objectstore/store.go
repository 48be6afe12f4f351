package objectstore

import (
	"context"
	"errors"
	"io"
	"net"
	"path/filepath"
	"regexp"
	"strings"
)

// Store is a set of objects whose names are relative, slash-separated paths. It is safe for
// concurrent use, also by several processes.
type Store interface {
	// Put creates or replaces an object with the next size bytes of r, atomically and durably.
	Put(ctx context.Context, name string, r io.Reader, size int64) error
	// Get opens an object. If the object does not exist, the error matches fs.ErrNotExist.
	Get(ctx context.Context, name string) (io.ReadCloser, error)
	// List returns the objects whose names start with prefix, sorted by name.
	List(ctx context.Context, prefix string) ([]Object, error)
	// Dirs returns the names of the directories in parent, which is empty or ends with a slash.
	Dirs(ctx context.Context, parent string) ([]string, error)
	// Delete deletes an object if it exists.
	Delete(ctx context.Context, name string) error
}

// Object describes a stored object.
type Object struct {
	Name string
	Size int64 // in bytes
}

// Open returns the store at location, which is s3://BUCKET/PREFIX or a directory. It does not
// access the store. Put fails if the directory or bucket does not exist.
//
// A bucket uses AWS_ENDPOINT_URL and AWS_REGION. Its credentials come from the environment, the
// shared AWS files, or the role of the pod, container or machine, in that order.
func Open(location string) (Store, error) {
	if rest, ok := strings.CutPrefix(location, "s3://"); ok {
		return openBucket(rest, (&net.Dialer{Timeout: connectTimeout}).DialContext)
	}
	if location == "" || urlLike.MatchString(location) {
		return nil, errLocation
	}
	path, err := filepath.Abs(location)
	return dir(path), err
}

// OpenForRestore is like Open, but a bucket's downloads and listings survive an outage of five
// minutes instead of a few seconds. onRetry receives the errors that are retried, possibly concurrently.
func OpenForRestore(location string, onRetry func(error)) (Store, error) {
	store, err := Open(location)
	if b, ok := store.(*bucket); ok {
		b.maxReadOutage = longOutage
		b.onRetry = onRetry
	}
	return store, err
}

// urlLike matches URLs and mistyped s3:// URLs, which must not be taken for directories.
var urlLike = regexp.MustCompile(`(?i)://|^s3(:|//)`)

// errLocation omits the location, which may contain a password.
var errLocation = errors.New("the location must be a directory or s3://BUCKET/PREFIX; set the endpoint in AWS_ENDPOINT_URL, and the credentials in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")

func compareNames(a, b Object) int { return strings.Compare(a.Name, b.Name) }
