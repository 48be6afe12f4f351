//go:build ignore

package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

const (
	streamed = 1 << 30
	// blockSize is the distance of the numbers in the stream that say where they belong.
	blockSize = 4 << 10
	partSize  = 64 << 10
)

// stream has an agent send 1 GB to a reader at another node than its own.
func stream(ctx context.Context, c *cluster) error {
	begin := make(chan struct{})
	err := c.work(ctx, agent.Config{Addrs: []string{c.nodes[0].url}, ID: "sender"}, func(a *agent.Agent) {
		agent.Handle(a, "send", func(ctx context.Context, j *agent.Job[any]) (any, error) {
			<-begin
			for at := 0; at < streamed; {
				part := make([]byte, partSize) // it belongs to the agent from Send on
				for i := 0; i < partSize; i += blockSize {
					binary.BigEndian.PutUint64(part[i:], uint64(at+i))
				}
				if err := j.Send(part); err != nil {
					return nil, err
				}
				at += partSize
			}
			return nil, nil
		})
	})
	if err != nil {
		return err
	}
	j, err := c.Submit(ctx, client.Submission{Type: "send"})
	if err != nil {
		return err
	}
	out, err := c.at(1).Output(ctx, j.ID, client.WatchOptions{Attempt: 1})
	for ; err != nil && ctx.Err() == nil; out, err = c.at(1).Output(ctx, j.ID, client.WatchOptions{Attempt: 1}) {
		time.Sleep(10 * time.Millisecond) // the attempt is not there yet
	}
	if err != nil {
		return err
	}
	defer out.Close()
	before, err := c.memory(ctx)
	if err != nil {
		return err
	}
	watching, unwatch := context.WithCancel(ctx)
	defer unwatch()
	var largest atomic.Int64
	go func() {
		for watching.Err() == nil {
			if now, err := c.memory(watching); err == nil {
				largest.Store(max(largest.Load(), int64(now-before)))
			}
			time.Sleep(100 * time.Millisecond)
		}
	}()
	began := time.Now()
	close(begin)
	block := make([]byte, blockSize)
	var halfway int64
	for at := 0; at < streamed; at += blockSize {
		if at == streamed/2 {
			halfway = largest.Load()
		}
		if _, err := io.ReadFull(out, block); err != nil {
			return fmt.Errorf("after %d bytes: %w", at, err)
		}
		if got := binary.BigEndian.Uint64(block); got != uint64(at) {
			return fmt.Errorf("at byte %d comes what belongs to %d", at, got)
		}
	}
	took := time.Since(began).Seconds()
	if n, err := out.Read(block); n > 0 || !errors.Is(err, io.EOF) {
		return fmt.Errorf("after the end come %d bytes, %w", n, err)
	}
	least("1 GB from an agent to a reader at another node, in order", streamed/took/1e6, 200, "MB/s")
	tell("  memory of all nodes grows by", float64(largest.Load())/1e6, "MB")
	// The collector lets a small heap grow to five times what is live. Memory is bounded when it stays there.
	most("  of that, in the second half", float64(largest.Load()-halfway)/1e6, 50, "MB")
	return nil
}

func (c *cluster) memory(ctx context.Context) (float64, error) {
	return c.metric(ctx, "process_resident_memory_bytes")
}

// listeners has very many follow one job, at all nodes.
func listeners(ctx context.Context, c *cluster) error {
	const readers, parts = 1000, 200
	begin := make(chan struct{})
	var sent [parts]time.Time
	err := c.work(ctx, agent.Config{Addrs: []string{c.nodes[0].url}, ID: "sender"}, func(a *agent.Agent) {
		agent.Handle(a, "send", func(ctx context.Context, j *agent.Job[any]) (any, error) {
			<-begin
			for i := range parts {
				sent[i] = time.Now()
				if err := j.Send(i); err != nil {
					return nil, err
				}
				time.Sleep(20 * time.Millisecond)
			}
			return nil, nil
		})
	})
	if err != nil {
		return err
	}
	j, err := c.Submit(ctx, client.Submission{Type: "send"})
	if err != nil {
		return err
	}
	var all, there sync.WaitGroup
	var mu sync.Mutex
	var times []time.Duration
	var wrong atomic.Int64
	there.Add(readers)
	for i := range readers {
		at := c.at(i % len(c.nodes))
		all.Go(func() {
			arrived := sync.OnceFunc(there.Done)
			defer arrived()
			next, mine := 0, make([]time.Duration, 0, parts)
			for p, err := range at.Watch(ctx, j.ID, client.WatchOptions{}) {
				arrived()
				if err != nil {
					break
				}
				if len(p.Data) == 0 {
					continue
				}
				if string(p.Data) != fmt.Sprint(next) || p.Missing > 0 {
					break
				}
				mine = append(mine, time.Since(sent[next]))
				next++
			}
			wrong.Add(int64(parts - next))
			mu.Lock()
			defer mu.Unlock()
			times = append(times, mine...)
		})
	}
	there.Wait()
	time.Sleep(time.Second)
	close(begin)
	all.Wait()
	most("1,000 readers of one stream at three nodes, 50 parts/s: parts that were missed", float64(wrong.Load()), 0, "")
	tell("  a part on its way: p50", percentile(times, 50), "ms")
	tell("  p99", percentile(times, 99), "ms")
	return nil
}
