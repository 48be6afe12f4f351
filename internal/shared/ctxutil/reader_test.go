package ctxutil_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

func TestReaderEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	r := ctxutil.NewReader(ctx, strings.NewReader("onetwo"))
	first := make([]byte, 3)
	if _, err := io.ReadFull(r, first); err != nil || string(first) != "one" {
		t.Fatalf("before cancellation: read %q, %v; want \"one\", nil", first, err)
	}
	enough := errors.New("enough")
	cancel(enough)
	if n, err := r.Read(first); n != 0 || !errors.Is(err, enough) {
		t.Fatalf("after cancellation: Read = %d, %v; want 0 and the context's cause", n, err)
	}
}

func TestReaderPassesThroughEOF(t *testing.T) {
	all, err := io.ReadAll(ctxutil.NewReader(t.Context(), strings.NewReader("all")))
	if err != nil || string(all) != "all" {
		t.Fatalf("ReadAll = %q, %v; want \"all\", nil", all, err)
	}
}
