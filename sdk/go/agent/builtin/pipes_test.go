package builtin

import (
	"os"
	"strings"
	"testing"
	"time"
)

func TestBufferedOutputIsReadAfterDeadline(t *testing.T) {
	t.Parallel()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	_, _ = w.WriteString("the last words")
	_ = w.Close()
	_ = r.SetDeadline(time.Now())
	var got strings.Builder
	if copyOutput(&got, r); got.String() != "the last words" {
		t.Errorf("got %q", got.String())
	}
}
