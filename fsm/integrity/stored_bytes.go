package integrity

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/orrery-io/orrery/api/job"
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

		resource := fmt.Sprintf("namespace %.200q", cmp.Or(namespace, job.DefaultNamespace))
		problem := fmt.Sprintf("has a stored_bytes usage that is off by %d", cmp.Or(excess.Bytes, excess.LiveBytes))
		c.reportAnomaly(resource, problem, restoreRepairAdvice)
		addCorrection(&c.Findings, "stored_bytes", "name", []any{namespace}, func(row *record.StoredBytesRow) bool {
			row.Bytes -= excess.Bytes
			row.LiveBytes -= excess.LiveBytes
			return row.Bytes != 0
		})
	}
}

func (c *checker) subtractBytes(namespace string, bytes int64, live bool) {
	row := c.unmatchedBytes[namespace]
	row.Add(-bytes, live)
	c.unmatchedBytes[namespace] = row
}

// subtractRun subtracts a run whose item rows have the given total size.
func (c *checker) subtractRun(r *model.Run, itemBytes int64) {
	c.subtractBytes(r.Namespace, record.StoredRunSize(r)-r.ItemBytes+itemBytes, !r.State.Ended())
	if r.ItemBytes != itemBytes {
		c.reportAnomaly(describeInNamespace("run "+r.ID.String(), r.Namespace),
			"has a wrong total size for its items", restoreRepairAdvice)
		addCorrection(&c.Findings, "runs", "id", []any{r.ID}, func(stored *model.Run) bool {
			stored.ItemBytes = itemBytes
			return true
		})
	}
}
