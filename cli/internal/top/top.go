package top

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/gdamore/tcell/v3"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// streamIdleTimeout is how long `orrery top` waits for a message on the change stream before it
// reconnects. A healthy node sends a message every five seconds.
const streamIdleTimeout = 12 * time.Second

// Run shows the overview until the user quits or ctx is cancelled. In JSON mode, or if stdout is
// not a terminal, Run prints the overview once and returns.
// The namespace must be the name of the client's namespace.
func Run(ctx context.Context, c *client.Client, out *output.Printer, namespace string) error {
	data, err := fetchSnapshot(ctx, c, namespace)
	if err != nil {
		return err
	}

	v := &view{snapshot: data, namespace: namespace}
	switch {
	case out.JSONMode:
		return out.PrintJSON(data)
	case !output.IsTerminal(out.Stdout):
		const unlimitedWidth = 0
		summary := v.summaryLines(unlimitedWidth, len(data.Health.Conditions), data.FetchedAt)
		for _, line := range append(summary, v.typeTableLines(unlimitedWidth)...) {
			out.Printf("%s\n", line.text)
		}
		return out.Err()
	}

	screen, err := tcell.NewScreen()
	if err == nil {
		err = screen.Init()
	}
	if err != nil {
		return fmt.Errorf("open the terminal: %w", err)
	}
	defer screen.Fini()
	return v.run(ctx, screen, c)
}

// snapshot holds all data that the screen shows, as fetched at one time.
type snapshot struct {
	FetchedAt time.Time         `json:"at"`
	Overview  *api.Overview     `json:"overview"`
	Health    *api.HealthReport `json:"health"`
	Stats     *api.Stats        `json:"stats"`
	History   *api.History      `json:"history"`
	Cluster   *api.ClusterInfo  `json:"cluster"` // nil if the user may not view the cluster
}

func fetchSnapshot(ctx context.Context, c *client.Client, namespace string) (s snapshot, err error) {
	s.FetchedAt = time.Now()
	s.Overview, err = c.Monitoring.Overview(ctx)
	if err != nil {
		return s, err
	}
	s.Health, err = c.Monitoring.Health(ctx, namespace)
	if err != nil {
		return s, err
	}
	s.Stats, err = c.Monitoring.Stats(ctx)
	if err != nil {
		return s, err
	}
	s.History, err = c.Monitoring.History(ctx, client.HistoryOptions{})
	if err != nil {
		return s, err
	}
	s.Cluster, err = c.Cluster.Get(ctx)
	if e, ok := errors.AsType[*client.Error](err); ok && e.Status == http.StatusForbidden {
		s.Cluster = nil
		err = nil
	}
	return s, err
}

// snapshotUpdate holds a new snapshot or the error from fetching it.
type snapshotUpdate struct {
	data snapshot
	err  error
}

// fetchSnapshotsOnChange fetches a new snapshot whenever a message arrives on the change stream,
// and sends the snapshot to the updates channel. It reconnects after any failure and runs until ctx
// is done.
func fetchSnapshotsOnChange(ctx context.Context, c *client.Client, namespace string, updates chan<- snapshotUpdate) {
	for ctx.Err() == nil {
		streamCtx, cancel := context.WithCancelCause(ctx)
		idleTimer := time.AfterFunc(streamIdleTimeout, func() { cancel(fmt.Errorf("no response for %s", streamIdleTimeout)) })
		for _, err := range c.Monitoring.Changes(streamCtx, time.Second) {
			idleTimer.Reset(streamIdleTimeout)
			update := snapshotUpdate{err: err}
			if err == nil {
				update.data, update.err = fetchSnapshot(streamCtx, c, namespace)
			}

			select {
			case updates <- update:
			case <-ctx.Done():
			}
		}

		idleTimer.Stop()
		cancel(nil)
		ctxutil.Sleep(ctx, time.Second)
	}
}

// run keeps the screen up to date until the user quits or ctx is done.
func (v *view) run(ctx context.Context, screen tcell.Screen, c *client.Client) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	updates := make(chan snapshotUpdate) // unbuffered, so that fetching cannot get ahead of drawing
	wg.Go(func() { fetchSnapshotsOnChange(ctx, c, v.namespace, updates) })
	tick := time.NewTicker(time.Second) // redraw every second, to keep the displayed ages current
	defer tick.Stop()

	for {
		width, height := screen.Size()
		screen.Clear()
		for y, line := range v.render(width, height, time.Now()) {
			screen.PutStrStyled(0, y, line.text, line.style)
		}
		screen.Show()

		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-tick.C:
		case update := <-updates:
			v.fetchErr = update.err
			if update.err == nil {
				v.snapshot = update.data
			}
		case event := <-screen.EventQ():
			switch e := event.(type) {
			case *tcell.EventResize:
				screen.Sync()
			case *tcell.EventError:
				return fmt.Errorf("read from the terminal: %w", e)
			case *tcell.EventKey:
				if v.handleKey(e) {
					return nil
				}
			}
		}
	}
}

// handleKey handles a key press and reports whether the user wants to quit.
func (v *view) handleKey(e *tcell.EventKey) bool {
	key, text := e.Key(), e.Str()
	switch {
	case text == "q", key == tcell.KeyEscape, key == tcell.KeyCtrlC:
		return true
	case text == "s":
		v.sortOrderIndex = (v.sortOrderIndex + 1) % len(typeSortOrders)
		v.scrollOffset = 0
	case text == "j", key == tcell.KeyDown:
		v.scrollOffset++
	case text == "k", key == tcell.KeyUp:
		v.scrollOffset--
	case key == tcell.KeyPgDn:
		v.scrollOffset += v.visibleTypeRowCount
	case key == tcell.KeyPgUp:
		v.scrollOffset -= v.visibleTypeRowCount
	}
	return false
}
