package bootstrap

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/orrery-io/orrery/internal/shared/atomicfs"
)

// fileVersion is the current format version of the state file.
const fileVersion = 1

// stateStore persists a durableState. When save returns nil, the state is durable. After a failed
// or interrupted save, load returns either the old or the new state.
type stateStore interface {
	load() (durableState, error)
	save(r durableState) error
}

// fileStore is a stateStore backed by a JSON file.
type fileStore struct {
	path string
}

func (f fileStore) load() (durableState, error) {
	data, err := os.ReadFile(f.path)
	if errors.Is(err, fs.ErrNotExist) {
		return durableState{}, nil
	}
	if err != nil {
		return durableState{}, fmt.Errorf("read bootstrap state: %w", err)
	}

	var state durableState
	if err := json.Unmarshal(data, &state); err != nil || state.FileFormatVersion < 1 {
		return durableState{}, fmt.Errorf("%s is damaged; if this node has already joined its cluster, move the file aside and start the node again; if the cluster has never started, stop all its nodes, move their data directories aside and start them again", f.path)
	}
	if state.FileFormatVersion > fileVersion {
		return durableState{}, fmt.Errorf("%s was written by a newer version of Orrery; start this node with that version", f.path)
	}
	return state, nil
}

func (f fileStore) save(state durableState) error {
	state.FileFormatVersion = fileVersion
	data, err := json.MarshalIndent(state, "", "  ")
	if err != nil {
		return err
	}
	if err := atomicfs.WriteFile(f.path, append(data, '\n')); err != nil {
		return fmt.Errorf("write bootstrap state: %w", err)
	}
	return nil
}
