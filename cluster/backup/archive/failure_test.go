package archive

import (
	"context"
	"errors"
	"io"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"

	"filippo.io/age"

	"github.com/orrery-io/orrery/internal/sys/objectstore"
)

// brokenStore fails after some bytes of one object, or fails to open it if after is 0.
type brokenStore struct {
	objectstore.Store
	object string
	after  int64
}

func (s brokenStore) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	if !strings.HasSuffix(name, s.object) {
		return s.Store.Get(ctx, name)
	}
	err := errors.New("connection reset")
	if s.after == 0 {
		return nil, err
	}
	body := must(s.Store.Get(ctx, name))
	return struct {
		io.Reader
		io.Closer
	}{io.MultiReader(io.LimitReader(body, s.after), iotest.ErrReader(err)), body}, nil
}

func TestIntactArchiveIsNeverIncomplete(t *testing.T) {
	f := newFixture(t)
	f.base()
	f.submit(12) // a gap, so that the first base is no substitute for the second
	wantError := func(cfg Config, want string) {
		t.Helper()
		_, err := Restore(t.Context(), filepath.Join(t.TempDir(), "out"), cfg)
		if err == nil || !strings.Contains(err.Error(), want) || errors.As(err, new(*IncompleteError)) {
			t.Errorf("got %v; want %q and no usable time", err, want)
		}
	}
	for _, object := range []string{f.base(), f.ship(f.submit(14))} {
		for _, after := range []int64{0, 100} {
			cfg := f.config(0)
			cfg.Store = brokenStore{cfg.Store, object, after}
			wantError(cfg, "connection reset")
		}
	}

	withOldKey := f.config(0)
	f.key = must(age.GenerateHybridIdentity())
	f.ship(f.submit(16))
	wantError(withOldKey, "different key")
}
