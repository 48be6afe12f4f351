package archive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/orrery-io/orrery/internal/sys/objectstore"
)

const forkPrefix = "fork_"

// MarkFork records that two clusters are running: the original, and a rebuilt copy that now owns the
// archive. Only an operator knows which of them has the real data.
func MarkFork(ctx context.Context, store objectstore.Store, owner, original string) error {
	if marked, err := isFork(ctx, store, owner); marked || err != nil {
		return err
	}
	return store.Put(ctx, forkPrefix+owner, strings.NewReader(original), int64(len(original)))
}

func isFork(ctx context.Context, store objectstore.Store, clusterID string) (bool, error) {
	r, err := store.Get(ctx, forkPrefix+clusterID)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, objectError(forkPrefix+clusterID, err)
	}
	return true, r.Close()
}

// checkFork returns an error if the latest state is from a cluster that MarkFork has marked.
func (c *catalog) checkFork(ctx context.Context, store objectstore.Store) error {
	id := c.bases[len(c.bases)-1].ClusterID
	if marked, err := isFork(ctx, store, id); !marked {
		return err
	}
	return fmt.Errorf("the latest data is from cluster %s, a rebuilt copy that ran alongside the original; "+
		"if it was a drill, set --at to the original's last time in `orrery backup ls`; otherwise delete the object %q to stop this warning", id, forkPrefix+id)
}
