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
	headPrefix   = "head/"
	maxHeadBytes = 1 << 20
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

// Head records how far a timeline reaches, so that a restore notices if the newest objects are
// missing. Heads are numbered consecutively, so a writer that finds the next number taken has a rival.
type Head struct {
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

// HeadName returns the name of a head within its timeline.
func HeadName(number uint64) string { return fmt.Sprintf("%s%012d", headPrefix, number) }

// PutHead stores a head. Call it after storing the segments that it covers.
func PutHead(ctx context.Context, timeline objectstore.Store, head Head) error {
	data, err := json.Marshal(head)
	if err != nil {
		return err
	}
	data = record.AppendChecksum(data)
	return timeline.Put(ctx, HeadName(head.Number), bytes.NewReader(data), int64(len(data)))
}

// GetHead reads a head. The error wraps fs.ErrNotExist if there is none, or ErrDamaged.
func GetHead(ctx context.Context, timeline objectstore.Store, number uint64) (head Head, err error) {
	name := HeadName(number)
	body, err := timeline.Get(ctx, name)
	if err != nil {
		return head, objectError(name, err)
	}
	defer body.Close()
	data, err := io.ReadAll(io.LimitReader(body, maxHeadBytes))
	if err != nil {
		return head, objectError(name, err)
	}

	data, err = record.VerifyChecksum(data)
	if err != nil || json.Unmarshal(data, &head) != nil {
		return Head{}, objectError(name, ErrDamaged)
	}
	return head, nil
}

func listHeads(ctx context.Context, timeline objectstore.Store) (numbers []uint64, _ error) {
	stored, err := timeline.List(ctx, headPrefix)
	for _, s := range stored {
		if n, err := strconv.ParseUint(strings.TrimPrefix(s.Name, headPrefix), 10, 64); err == nil {
			numbers = append(numbers, n)
		}
	}
	return numbers, err
}

func objectError(name string, err error) error {
	return fmt.Errorf("cannot use the object %q: %w", name, err)
}
