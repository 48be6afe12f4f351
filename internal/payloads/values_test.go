package payloads

import (
	"encoding/json"
	"slices"
	"testing"
)

func TestScalarTextKeepsSpellingAndRejectsNull(t *testing.T) {
	var argv []Scalar
	err := json.Unmarshal([]byte(`["echo", 45000, 1.10, true]`), &argv)
	if want := []Scalar{"echo", "45000", "1.10", "true"}; err != nil || !slices.Equal(argv, want) {
		t.Errorf("got %q, %v; want %q", argv, err, want)
	}
	if err := json.Unmarshal([]byte(`["ls", null]`), &argv); err == nil {
		t.Errorf("null was accepted as %q", argv)
	}
}
