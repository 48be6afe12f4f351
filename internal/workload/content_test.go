package workload

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"testing"
)

func TestContentSizeAndCompressibility(t *testing.T) {
	for _, tt := range []struct {
		name               string
		generate           func(*Generator) string
		minBytes, maxBytes int
		minRatio           float64
	}{
		{"payload", func(g *Generator) string { return string(g.JSON(203)) }, 203, 203, 0.74},
		{"key", (*Generator).Key, KeyBytes, KeyBytes, 0.42},
		{"log line", (*Generator).LogLine, 75, 85, 0.2},
	} {
		const count = 2000
		var compressed bytes.Buffer
		w := gzip.NewWriter(&compressed)
		seen, total := map[string]bool{}, 0
		for seed := range uint64(count) {
			s := tt.generate(New(seed))
			seen[s] = true
			total += len(s)
			w.Write([]byte(s))
		}
		w.Close()
		ratio := float64(compressed.Len()) / float64(total)
		if len(seen) != count || total/count < tt.minBytes || total/count > tt.maxBytes || ratio < tt.minRatio {
			t.Errorf("%s: %d distinct values of %d bytes on average compress to %.2f", tt.name, len(seen), total/count, ratio)
		}
	}
}

func TestJSONIsValid(t *testing.T) {
	for size := 2; size < 40; size++ {
		if b := New(1).JSON(size); len(b) != size || !json.Valid(b) {
			t.Errorf("JSON(%d) = %s", size, b)
		}
	}
}
