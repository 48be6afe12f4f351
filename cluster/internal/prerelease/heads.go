package prerelease

import (
	"context"
	"io"
	"strings"

	"github.com/orrery-io/orrery/internal/sys/objectstore"
)

const headPrefix = "checkpoint/"

// Heads is a view for reading a timeline of a continuous backup. It has the heads from before
// version 0.1.0 under Prefix, in place of the later ones.
type Heads struct {
	objectstore.Store
	Prefix string
}

// Get implements objectstore.Store.
func (h Heads) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	return h.Store.Get(ctx, replacePrefix(name, h.Prefix, headPrefix))
}

// List implements objectstore.Store.
func (h Heads) List(ctx context.Context, prefix string) ([]objectstore.Object, error) {
	objects, err := h.Store.List(ctx, replacePrefix(prefix, h.Prefix, headPrefix))
	for i := range objects {
		objects[i].Name = replacePrefix(objects[i].Name, headPrefix, h.Prefix)
	}
	return objects, err
}

func replacePrefix(name, from, to string) string {
	if rest, ok := strings.CutPrefix(name, from); ok {
		return to + rest
	}
	return name
}
