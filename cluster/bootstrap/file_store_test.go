package bootstrap

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/cluster/gossip"
)

func TestFileStoreRoundTrip(t *testing.T) {
	path := filepath.Join(t.TempDir(), "bootstrap.json")
	f := fileStore{path: path}
	if state, err := f.load(); err != nil || !reflect.DeepEqual(state, durableState{}) {
		t.Fatalf("load of a missing file = %+v, %v; want the zero state", state, err)
	}
	first, err := durableState{}.promise(Proposal{ProposerID: "n-b", SequenceNumber: 3, ClusterID: "c", InitialVoters: []InitialVoter{{"n-a", "a:1"}, {"n-b", "b:1"}}})
	if err != nil {
		t.Fatal(err)
	}
	if err := f.save(first); err != nil {
		t.Fatal(err)
	}
	first.FileFormatVersion = fileVersion
	if state, err := f.load(); err != nil || !reflect.DeepEqual(state, first) {
		t.Errorf("load = %+v, %v; want %+v", state, err, first)
	}
}

func TestFileStoreRejectsInvalidFiles(t *testing.T) {
	tests := []struct {
		name, content, want string
	}{
		{"empty file", "", "is damaged"},
		{"truncated file", `{"layout": 1, "promi`, "is damaged"},
		{"unrelated JSON", `{}`, "is damaged"},
		{"a newer version", `{"layout": 2}`, "newer version"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "bootstrap.json")
			if err := os.WriteFile(path, []byte(tt.content), 0o600); err != nil {
				t.Fatal(err)
			}
			_, err := New(Config{NodeID: "n-a", Address: "a:1", StateFile: path, Peers: func() []gossip.Peer { return nil }, Call: failingCall})
			if err == nil || !strings.Contains(err.Error(), tt.want) || !strings.Contains(err.Error(), path) {
				t.Errorf("New = %v", err)
			}
		})
	}
}
