package objectstore

import (
	"context"
	"io"
	"strings"
)

// Sub returns the part of a store that is below a directory, or the whole store if dir is empty.
func Sub(store Store, dir string) Store {
	if dir == "" {
		return store
	}
	return sub{store, dir + "/"}
}

type sub struct {
	store  Store
	prefix string
}

func (s sub) Put(ctx context.Context, name string, r io.Reader, size int64) error {
	return s.store.Put(ctx, s.prefix+name, r, size)
}

func (s sub) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	return s.store.Get(ctx, s.prefix+name)
}

func (s sub) List(ctx context.Context, prefix string) ([]Object, error) {
	objects, err := s.store.List(ctx, s.prefix+prefix)
	for i, o := range objects {
		objects[i].Name = strings.TrimPrefix(o.Name, s.prefix)
	}
	return objects, err
}

func (s sub) Dirs(ctx context.Context, parent string) ([]string, error) {
	return s.store.Dirs(ctx, s.prefix+parent)
}

func (s sub) Delete(ctx context.Context, name string) error {
	return s.store.Delete(ctx, s.prefix+name)
}
