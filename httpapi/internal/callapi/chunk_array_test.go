package callapi

import (
	"bytes"
	"testing"

	"github.com/orrery-io/orrery/internal/workflow"
)

func TestChunkArrayStopsJustPastTheOutputLimit(t *testing.T) {
	const limit = workflow.MaxCallOutputBytes
	var a chunkArray
	a.add([]byte("1"))
	if a.add([]byte(`"b"`)); string(a) != `[1,"b"]` {
		t.Errorf(`got %s, want [1,"b"]`, a)
	}
	for _, size := range []int{1, limit - 2, limit - 1, 4 * limit} {
		a = nil
		for range 2 + limit/size {
			a.add(bytes.Repeat([]byte("1"), size))
		}
		if len(a) != limit+1 {
			t.Errorf("chunks of %d bytes: the array has %d bytes, want %d", size, len(a), limit+1)
		}
	}
}
