package integrity

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/model"
)

// storedBytesCheck recomputes the usage of the stored_bytes quota. It starts with the stored totals
// and subtracts each row.
type storedBytesCheck struct {
	countedAfterID job.ID
	excess         map[string]int64 // by namespace
}

func (c *checker) loadStoredBytes(ctx context.Context, v *dbView) error {
	c.storedBytes.excess = make(map[string]int64)
	if v.schemaVersion < schema.VersionStoredBytes {
		c.storedBytes.countedAfterID = math.MaxInt64
		return nil
	}
	return eachNamedDoc(ctx, v, "SELECT name, doc FROM stored_bytes", func(key model.Key, row *record.StoredBytesRow) error {
		if key == record.StoredBytesStartKey {
			c.storedBytes.countedAfterID = row.CountedAfterID
		} else {
			c.storedBytes.excess[string(key)] = row.Bytes
		}
		return nil
	})
}

func (s *storedBytesCheck) subtract(namespace string, id job.ID, bytes int64) {
	if id > s.countedAfterID {
		s.excess[namespace] -= bytes
	}
}

func (c *checker) reconcileStoredBytes() {
	for _, namespace := range slices.Sorted(maps.Keys(c.storedBytes.excess)) {
		excess := c.storedBytes.excess[namespace]
		if excess == 0 {
			continue
		}
		c.reportAnomaly(fmt.Sprintf("namespace %.200q", cmp.Or(namespace, job.DefaultNamespace)), fmt.Sprintf("has a stored_bytes usage that is off by %d", excess), restoreRepairAdvice)
		addCorrection(&c.Findings, "stored_bytes", "name", []any{namespace}, func(row *record.StoredBytesRow) bool {
			row.Bytes -= excess
			return row.Bytes != 0
		})
	}
}

// subtractRun subtracts a run whose item rows have the given total size.
func (c *checker) subtractRun(r *model.Run, itemBytes int64) {
	c.storedBytes.subtract(r.Namespace, r.ID, record.StoredRunSize(r)-r.ItemBytes+itemBytes)
	if r.ID > c.storedBytes.countedAfterID && r.ItemBytes != itemBytes {
		c.reportAnomaly(describeInNamespace("run "+r.ID.String(), r.Namespace), "has a wrong total size for its items", restoreRepairAdvice)
		addCorrection(&c.Findings, "runs", "id", []any{r.ID}, func(stored *model.Run) bool {
			stored.ItemBytes = itemBytes
			return true
		})
	}
}
