package segment

import (
	"context"
	"fmt"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/internal/model"
)

// Two tables index segments:
//   - segment_owners finds the segments that hold jobs of an owner, which is a schedule or a batch.
//   - segment_members lists the jobs of a segment whose IDs are not consecutive. Such segments
//     overlap, and the list lets a lookup read only the right one. A segment without a list may
//     hold any ID between its first and last.
const (
	sqlPutOwner      = "INSERT INTO segment_owners (owner, segment) VALUES (?, ?)"
	sqlDeleteOwners  = "DELETE FROM segment_owners WHERE segment = ?"
	sqlPutMembers    = "INSERT INTO segment_members (segment, jobs) VALUES (?, ?)"
	sqlDeleteMembers = "DELETE FROM segment_members WHERE segment = ?"

	sqlFindSegmentByMember = `SELECT id, doc FROM segments WHERE id >= ? AND id <= ? AND last >= ?
		AND NOT EXISTS (SELECT 1 FROM segment_members WHERE segment = id AND instr(jobs, ?) = 0) ORDER BY id DESC`
	// Selects the segments that may contain jobs with IDs from A to B. The parameters are
	// RangeStart(A), B and A.
	sqlOverlappingMembers = "SELECT id, last, jobs FROM segments LEFT JOIN segment_members ON segment = id WHERE id >= ? AND id <= ? AND last >= ?"

	// CROSS JOIN makes the index of owners drive the scan. The plus sign keeps SQLite from seeking to
	// a bound on "id" instead of the position of the scan.
	sqlOwnedSegments   = "SELECT id FROM segment_owners CROSS JOIN segments ON id = +segment WHERE owner = ?"
	sqlOwnedDescending = sqlOwnedSegments + " AND segment < ?"
	sqlOwnedAscending  = sqlOwnedSegments + " AND segment >= ? AND last > ?"
)

// appendMember appends the position of a job in its ID range, as two bytes. Only the first byte has
// its high bit set, so a substring search cannot match across two entries.
func appendMember(list []byte, id job.ID) []byte {
	return append(list, 0x80|byte((id-RangeStart(id))>>7&0x7f), byte(id&0x7f))
}

func scheduleOwner(schedule model.Key) string { return "s" + string(schedule) }
func batchOwner(batch job.ID) string          { return "b" + batch.String() }

// FilterOwners returns the value of Scan.Owners for a filter.
func FilterOwners(f *model.JobFilter) (owners []any) {
	for _, id := range f.Batches {
		owners = append(owners, batchOwner(id))
	}
	if len(owners) > 0 {
		return owners
	}

	for _, key := range model.KeysOf(f.Namespace, f.Schedules) {
		owners = append(owners, scheduleOwner(key))
	}
	return owners
}

// indexEntries collects the index rows of one segment.
type indexEntries struct {
	members []byte
	owners  map[string]bool
}

func (x *indexEntries) add(j *model.Job) {
	x.members = appendMember(x.members, j.ID)

	if x.owners == nil {
		x.owners = make(map[string]bool)
	}
	if key := j.ScheduleKey(); key != "" {
		x.owners[scheduleOwner(key)] = true
	}
	if j.Batch != 0 {
		x.owners[batchOwner(j.Batch)] = true
	}
}

func (x *indexEntries) reset() {
	x.members = x.members[:0]
	clear(x.owners)
}

func (b *segmentBuilder) writeIndexEntries(tx *database.Tx) error {
	for owner := range b.index.owners {
		if err := tx.Exec(sqlPutOwner, owner, int64(b.firstID)); err != nil {
			return err
		}
	}
	if b.isConsecutive() {
		return nil
	}
	return tx.Exec(sqlPutMembers, int64(b.firstID), b.index.members)
}

func (b *segmentBuilder) isConsecutive() bool { return int(b.lastID-b.firstID)+1 == b.jobCount }

// checkNoOrphanedEntries checks that every index row refers to a segment.
func checkNoOrphanedEntries(ctx context.Context, q database.Queryer) error {
	const query = `SELECT segment FROM (SELECT segment FROM segment_members UNION ALL SELECT segment FROM segment_owners)
		WHERE segment NOT IN (SELECT id FROM segments)`
	return database.ForEachRow(ctx, q, query, func(r database.RowScanner) error {
		var id int64
		if err := r.Scan(&id); err != nil {
			return err
		}
		return fmt.Errorf("segment %d is indexed, but does not exist", id)
	})
}

// ownerCondition returns a condition on a segment, with one parameter for each of s.Owners.
func (s *Scan) ownerCondition() string {
	if len(s.Owners) == 0 {
		return ""
	}
	return " AND EXISTS (SELECT 1 FROM segment_owners WHERE segment = id AND owner IN (?" +
		strings.Repeat(", ?", len(s.Owners)-1) + "))"
}
