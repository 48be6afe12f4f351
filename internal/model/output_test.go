package model

import (
	"bytes"
	"slices"
	"testing"
)

func FuzzOutputBatch(f *testing.F) {
	f.Add([]byte{1, 0, '7', 2, 3, '{', '}'})
	f.Add([]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1, 0})
	f.Add([]byte{5, 0, '1'})
	f.Fuzz(func(t *testing.T, packed []byte) {
		values := slices.Collect((&OutputBatch{Offset: 10, Values: packed}).All())
		var again OutputBatch
		for _, v := range values {
			again.Append(v)
		}
		isSame := func(a, b OutputValue) bool {
			return a.Offset == b.Offset && max(a.LogSeq, 0) == b.LogSeq && bytes.Equal(a.Data, b.Data)
		}
		if got := slices.Collect(again.All()); !slices.EqualFunc(values, got, isSame) {
			t.Errorf("got %v after packing again, want %v", got, values)
		}
	})
}
