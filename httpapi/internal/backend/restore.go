package backend

import (
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// RestoreIndexSuffix returns a suffix that identifies the cluster's last restore or recovery, or ""
// if there has been none.
//
// Some stream positions, such as attempt numbers, can repeat after a restore. Streams append the
// suffix to these positions, so that a position from before the restore can be recognized.
func (b *Backend) RestoreIndexSuffix() string {
	if restoreIndex := b.Machine.Settings().RestoreIndex; restoreIndex != 0 {
		return "-" + strconv.FormatUint(restoreIndex, 10)
	}
	return ""
}

// CutRestoreIndexSuffix removes the current RestoreIndexSuffix from id. The id is the Last-Event-ID
// header of a client that is resuming a job's log or output stream.
//
// It returns an error if the suffix is missing. Such an ID was issued before the last restore or
// recovery.
func (b *Backend) CutRestoreIndexSuffix(id string) (string, error) {
	suffix := b.RestoreIndexSuffix()
	position, ok := strings.CutSuffix(id, suffix)
	if !ok {
		return "", job.Errorf(job.NotFound, "events_trimmed", "cannot resume the stream from event ID %q, because the cluster was restored or recovered after that ID was issued",
			textutil.Excerpt(id)).
			WithHint("read the stream again without Last-Event-ID")
	}
	return position, nil
}

// AbortStreamOnRestore makes writes to s fail once the cluster is restored. It also sets
// s.EventIDSuffix to the current RestoreIndexSuffix.
func (b *Backend) AbortStreamOnRestore(s *rest.Stream) {
	s.EventIDSuffix = b.RestoreIndexSuffix()
	restoreIndex := b.Machine.Settings().RestoreIndex
	s.ClusterRestored = func() bool { return b.Machine.Settings().RestoreIndex != restoreIndex }
}
