package integrity

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

func (c *checker) loadStoredBytes(ctx context.Context, v *dbView) error {
	c.unmatchedBytes = make(map[string]record.StoredBytesRow)
	return database.EachNamedDoc(ctx, v, "stored_bytes", func(key model.Key, row *record.StoredBytesRow) error {
		c.unmatchedBytes[string(key)] = *row
		return nil
	})
}

func (c *checker) reconcileStoredBytes() {
	for _, namespace := range slices.Sorted(maps.Keys(c.unmatchedBytes)) {
		excess := c.unmatchedBytes[namespace]
		if excess == (record.StoredBytesRow{}) {
			continue
		}

		resource := fmt.Sprintf("namespace %.200q", model.NamespaceName(namespace))
		problem := fmt.Sprintf("has a stored_bytes usage that is off by %d", cmp.Or(excess.Bytes, excess.LiveBytes))
		c.reportAnomaly(resource, problem, restoreRepairAdvice)
		addCorrection(&c.Findings, "stored_bytes", "name", []any{namespace}, func(row *record.StoredBytesRow) bool {
			row.Bytes -= excess.Bytes
			row.LiveBytes -= excess.LiveBytes
			return row.Bytes != 0
		})
	}
}

// Values for the last parameter of subtractBytes. Live bytes also count toward StoredBytesRow.LiveBytes.
const live, notLive = true, false

// subtractBytes subtracts the size of a row from its namespace's stored total.
func (c *checker) subtractBytes(namespace string, bytes int64, isLive bool) {
	row := c.unmatchedBytes[namespace]
	row.Add(-bytes, isLive)
	c.unmatchedBytes[namespace] = row
}

// subtractRunBytes subtracts a run whose item rows have the given total size.
func (c *checker) subtractRunBytes(run *model.Run, itemBytes int64) {
	c.subtractBytes(run.Namespace, record.StoredRunSize(run)-run.ItemBytes+itemBytes, !run.State.Ended())
	if run.ItemBytes != itemBytes {
		c.reportAnomaly(describeInNamespace("run "+run.ID.String(), run.Namespace),
			"has a wrong total size for its items", restoreRepairAdvice)
		addCorrection(&c.Findings, "runs", "id", []any{run.ID}, func(stored *model.Run) bool {
			stored.ItemBytes = itemBytes
			return true
		})
	}
}
