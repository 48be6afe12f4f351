//go:build ignore

package main

import (
	"context"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net/url"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// history has ten million jobs end, looks for some of them, and has the cluster forget a
// million more.
func history(ctx context.Context, n *node) error {
	const many, more = 10_000_000, 1_000_000
	if err := n.execute(ctx, many, "720h"); err != nil {
		return err
	}
	time.Sleep(5 * time.Second)
	bytes, err := n.disk()
	if err != nil {
		return err
	}
	say("10 million ended jobs: disk for each", float64(bytes)/many, 225, "B") // 40 % of a row for each
	last, err := n.Get(ctx, many)
	if err != nil {
		return err
	}
	typ, middle := last.Type, last.CreatedAt.Time().Add(-time.Minute)
	for _, query := range []string{"", "&state=completed", "&state=failed", "&type=rare", "&type=" + typ + "&created_before=" + url.QueryEscape(middle.Format(time.RFC3339))} {
		took, err := n.times(ctx, 20, func() string { return "/v1/jobs?limit=50" + query })
		if err != nil {
			return err
		}
		say("first page of /v1/jobs"+query, took, 20, "ms")
	}
	if err := n.anyOf(ctx, "/v1/jobs/{id}, at random", 1, many); err != nil {
		return err
	}
	if err := n.different(ctx, many, more); err != nil {
		return err
	}
	return n.forget(ctx, more)
}

// anyOf reads jobs of some ids at random.
func (n *node) anyOf(ctx context.Context, what string, from, count int) error {
	took, err := n.times(ctx, 300, func() string { return "/v1/jobs/" + strconv.Itoa(from+rand.IntN(count)) })
	if err == nil {
		say(what, took, 1, "ms")
	}
	return err
}

// different has as many jobs end with payloads of 200 random bytes: those of orrery bench are
// alike, which makes them smaller on disk than any that have a purpose.
func (n *node) different(ctx context.Context, last, count int) error {
	before, err := n.disk()
	if err != nil {
		return err
	}
	var done atomic.Int64
	stop, err := n.work(ctx, "different", 1000, func(a *agent.Agent) {
		agent.Handle(a, "different", func(context.Context, *agent.Job[[]byte]) (any, error) { done.Add(1); return nil, nil })
	})
	if err != nil {
		return err
	}
	defer stop()
	random := rand.NewChaCha8([32]byte{})
	err = n.submit(ctx, count, func(int) client.Submission {
		payload := make([]byte, 200)
		_, _ = random.Read(payload) // never fails
		return client.Submission{Type: "different", PayloadBytes: payload, Retention: 720 * time.Hour}
	})
	if err == nil {
		err = reach(ctx, &done, int64(count))
	}
	if err != nil {
		return err
	}
	time.Sleep(5 * time.Second)
	after, err := n.disk()
	if err != nil {
		return err
	}
	say("a million more with 200 random bytes: disk for each", float64(after-before)/float64(count), 225, "B")
	return n.anyOf(ctx, "/v1/jobs/{id}, at random among them", last+1, count)
}

// forget has jobs end that are kept for a moment, and looks at what others take while the
// cluster forgets them.
func (n *node) forget(ctx context.Context, count int) error {
	stop, err := n.work(ctx, "other", 4, func(a *agent.Agent) {
		agent.Handle(a, "ping", func(context.Context, *agent.Job[any]) (any, error) { return nil, nil })
	})
	if err != nil {
		return err
	}
	defer stop()
	if err := n.execute(ctx, count, "1m"); err != nil {
		return err
	}
	time.Sleep(3 * time.Second)
	quiet, err := n.latencies(ctx, func(i int) (bool, error) { return i < 300, nil })
	if err != nil {
		return err
	}
	before, err := n.benched(ctx)
	if err != nil {
		return err
	}
	var began time.Time
	sample := func(int) (bool, error) {
		left, err := n.benched(ctx)
		if left < before-1000 && began.IsZero() {
			began = time.Now()
		}
		return left > before-int64(count)*99/100, err
	}
	// Until the first of them goes it is as quiet as before.
	for began.IsZero() && err == nil {
		_, err = sample(0)
		time.Sleep(50 * time.Millisecond)
	}
	if err != nil {
		return err
	}
	busy, err := n.latencies(ctx, sample)
	if err != nil {
		return err
	}
	fmt.Printf("%-72s %9.4g s\n", "a million jobs are forgotten in", time.Since(began).Seconds())
	say("other jobs take meanwhile, against before", median(busy)/median(quiet), 2, "×")
	return nil
}

// execute has that many jobs submitted and executed, which are kept for so long.
func (n *node) execute(ctx context.Context, count int, retention string) error {
	cmd := exec.CommandContext(ctx, n.binary, "bench", "e2e", "--addr", n.url(), "--jobs", strconv.Itoa(count), "--keep", "--retention", retention)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("orrery bench: %w: %s", err, out)
	}
	return nil
}

// disk is how large the database is, in bytes, without its write-ahead log, which does not grow.
func (n *node) disk() (size int64, err error) {
	err = filepath.WalkDir(filepath.Join(n.data, "data", "db"), func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || strings.HasSuffix(d.Name(), "-wal") {
			return err
		}
		info, err := d.Info()
		if err == nil {
			size += info.Size()
		}
		return err
	})
	return size, err
}

// times is the median of so many requests, in ms.
func (n *node) times(ctx context.Context, count int, path func() string) (float64, error) {
	var list []float64
	for range count {
		at := path()
		began := time.Now()
		if _, err := get(ctx, n.url()+at); err != nil {
			return 0, fmt.Errorf("%s: %w", at, err)
		}
		list = append(list, float64(time.Since(began).Microseconds())/1000)
	}
	return median(list), nil
}

// benched counts the completed jobs of orrery bench, which has queues of its own.
func (n *node) benched(ctx context.Context) (count int64, err error) {
	queues, err := n.Queues(ctx)
	for i := range queues {
		if queues[i].Name != job.DefaultQueue {
			count += queues[i].Counts[job.Completed]
		}
	}
	return count, err
}

// latencies says how long others wait until an agent has had their job, as long as go on says.
func (n *node) latencies(ctx context.Context, goOn func(i int) (bool, error)) (list []float64, err error) {
	for i := 0; ; i++ {
		if more, err := goOn(i); !more || err != nil {
			return list, err
		}
		began := time.Now()
		if _, err := n.SubmitAndWait(ctx, client.Submission{Type: "ping"}); err != nil {
			return nil, err
		}
		list = append(list, time.Since(began).Seconds())
	}
}
