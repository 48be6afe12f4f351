package backend

import (
	"cmp"
	"encoding/json"
	"reflect"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
)

// Patch applies a JSON merge patch to the resource in the path, without losing a concurrent change.
// read returns the current definition, and decode returns the command that saves a whole definition.
func Patch[Spec any](
	b *Backend, x *rest.Exchange, patch rest.RawJSON,
	read func() Spec, decode func(rest.RawJSON, command.Precondition) (command.Command, error),
) error {
	// Check for unknown fields now, because the merge would drop one whose value is null.
	var d rest.Decoder
	d.ForEachFieldIndex(rest.FieldPath{}, patch, rest.JSONFieldNames(reflect.TypeFor[Spec]()), func(int, []byte) {})
	if err := d.Err(); err != nil {
		return err
	}

	return b.Update(x, func() (command.Command, error) {
		// Read the revision first, so that it is never newer than the definition.
		precondition := x.Precondition
		if rev := x.Route.Revision(x); rev == 0 {
			precondition.MustNotExist = true
		} else if precondition.ExpectedRev == 0 {
			precondition.ExpectedRev = rev
		}

		current, err := json.Marshal(read())
		if err != nil {
			return nil, err
		}
		return decode(rest.RawJSON(job.JSON(current).MergePatch(job.JSON(patch))), precondition)
	})
}

// PatchRetention is like Patch, for the retention policy of a queue, or of the request's namespace if
// queue is empty. read may return nil.
func (b *Backend) PatchRetention(x *rest.Exchange, patch rest.RawJSON, queue string, read func() *job.Retention) error {
	current := func() job.Retention { return *cmp.Or(read(), new(job.Retention)) }
	return Patch(b, x, patch, current, func(merged rest.RawJSON, when command.Precondition) (command.Command, error) {
		retention, err := merged.Retention()
		return &command.SetRetention{Queue: queue, Retention: retention, Precondition: when}, err
	})
}
