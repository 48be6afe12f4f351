package workflowtest

import (
	"strings"
	"testing"
)

func TestLoadRejectsADefinition(t *testing.T) {
	_, _, _, err := Load("../../examples/workflows/hello.yaml", Options{})
	if err == nil || !strings.Contains(err.Error(), "a test file is expected") || !strings.HasSuffix(err.Error(), "hello.test.yaml") {
		t.Errorf("got %v, want an error that names the test file", err)
	}
}
