package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/integrity"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// damagedCopyBackoff separates attempts to copy a damaged database, because each one reads the whole
// file and ends in an election.
const damagedCopyBackoff = time.Minute

var errDamagedCopy = errors.New("this node's database is too damaged to send")

// handleCopyError transfers leadership if the database is too damaged to send. The node keeps running
// and keeps its database, because the other nodes may be down or have the same damage.
func (n *Node) handleCopyError(err error) {
	isDamaged := integrity.IsInconsistent(err) || database.IsMissingOrDamaged(err)
	r := n.raft.Load()
	if r == nil || !isDamaged {
		return
	}

	n.damagedCopyAt.Store(new(time.Now()))
	ctx, cancel := context.WithTimeout(n.runCtx(), resignTimeout)
	defer cancel()
	n.log.ErrorContext(ctx, "this node's database is too damaged to send to another node; check the disk and run `orrery cluster verify`",
		obs.Err(err))
	if err := n.membership.TransferToAnyVoter(ctx, r); err != nil {
		n.log.WarnContext(ctx, "the damaged leader could not transfer leadership and will retry", obs.Err(err))
	}
}

func (n *Node) inDamagedCopyBackoff() bool {
	damagedAt := n.damagedCopyAt.Load()
	return damagedAt != nil && time.Since(*damagedAt) < damagedCopyBackoff
}
