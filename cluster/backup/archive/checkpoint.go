package archive

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/sys/objectstore"
)

const (
	checkpointPrefix   = "checkpoint/"
	maxCheckpointBytes = 1 << 20
)

// ErrDamaged means that an object was altered or truncated.
var ErrDamaged = errors.New("its content does not match its checksum")

// Origin identifies a timeline's cluster and the source of its data.
type Origin struct {
	ClusterID string   `json:"cluster_id"`
	StartedAt job.Time `json:"started_at,omitzero"`
	// Parent is the cluster from which this one was rebuilt or recovered, if any. BranchIndex is the
	// parent's last log index that this cluster inherited, or zero if it is unknown.
	Parent      string `json:"parent,omitempty"`
	BranchIndex uint64 `json:"branch_index,omitempty"`
	// NeverResumed is true if the cluster has been paused since the timeline started, as in a drill.
	NeverResumed bool `json:"never_resumed,omitempty"`
}

// Checkpoint records how far a timeline reaches, so that a restore notices if the newest objects are
// missing. Checkpoints are numbered consecutively, so a writer that finds the next number taken has a rival.
type Checkpoint struct {
	Origin
	Number uint64 `json:"number"`
	// Index is the last log index in the timeline. Time is when the last command up to that index was
	// proposed, or zero if it is unknown.
	Index uint64   `json:"index"`
	Time  job.Time `json:"time,omitzero"`
	// MinBaseIndex is the index of the last gap or change of keys, which needs a base at or after it.
	// KeysHash identifies the public keys, if any.
	MinBaseIndex uint64 `json:"min_base_index,omitempty"`
	KeysHash     string `json:"keys_hash,omitempty"`
	// Damage is the latest loss of an object, so that later leaders report it too.
	Damage Damage `json:"damage,omitzero"`
}

// Damage describes a missing or truncated object.
type Damage struct {
	Message   string   `json:"message"`
	NoticedAt job.Time `json:"noticed_at"`
}

// CheckpointName returns the name of a checkpoint within its timeline.
func CheckpointName(number uint64) string { return fmt.Sprintf("%s%012d", checkpointPrefix, number) }

// PutCheckpoint stores a checkpoint. Call it after storing the segments that it covers.
func PutCheckpoint(ctx context.Context, timeline objectstore.Store, checkpoint Checkpoint) error {
	data, err := json.Marshal(checkpoint)
	if err != nil {
		return err
	}
	data = record.AppendChecksum(data)
	return timeline.Put(ctx, CheckpointName(checkpoint.Number), bytes.NewReader(data), int64(len(data)))
}

// GetCheckpoint reads a checkpoint. The error wraps fs.ErrNotExist if there is none, or ErrDamaged.
func GetCheckpoint(ctx context.Context, timeline objectstore.Store, number uint64) (checkpoint Checkpoint, err error) {
	name := CheckpointName(number)
	body, err := timeline.Get(ctx, name)
	if err != nil {
		return checkpoint, objectError(name, err)
	}
	defer body.Close()
	data, err := io.ReadAll(io.LimitReader(body, maxCheckpointBytes))
	if err != nil {
		return checkpoint, objectError(name, err)
	}

	data, err = record.VerifyChecksum(data)
	if err != nil || json.Unmarshal(data, &checkpoint) != nil {
		return Checkpoint{}, objectError(name, ErrDamaged)
	}
	return checkpoint, nil
}

func listCheckpoints(ctx context.Context, timeline objectstore.Store) (numbers []uint64, _ error) {
	stored, err := timeline.List(ctx, checkpointPrefix)
	for _, s := range stored {
		if n, err := strconv.ParseUint(strings.TrimPrefix(s.Name, checkpointPrefix), 10, 64); err == nil {
			numbers = append(numbers, n)
		}
	}
	return numbers, err
}

func objectError(name string, err error) error {
	return fmt.Errorf("cannot use the object %q: %w", name, err)
}
