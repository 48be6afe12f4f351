package main

import (
	"context"
	"fmt"
	"time"

	"github.com/beanstalkd/go-beanstalk"
	"github.com/orrery-io/orrery/internal/processtest"
	"golang.org/x/sync/errgroup"
)

// beanstalkdSystem describes beanstalkd with a binlog that is synced after each write.
func beanstalkdSystem() system {
	return system{
		name: "beanstalkd", title: "beanstalkd, `-f0`", nodes: 1, durability: "on disk", syncsBeforeAck: true,
		version: func(ctx context.Context, b *bench) (string, error) {
			return b.programs.version(ctx, "beanstalkd", "-v")
		},
		start: startBeanstalkd,
	}
}

func startBeanstalkd(ctx context.Context, s *serverGroup) (_ queue, err error) {
	data, err := s.makeDataDir("beanstalkd", nil)
	if err != nil {
		return nil, err
	}
	ports, err := processtest.FreePorts(1)
	if err != nil {
		return nil, err
	}
	if err := s.start(command{program: "beanstalkd", args: []string{"-l", "127.0.0.1", "-p", ports[0], "-b", data, "-f0"}}); err != nil {
		return nil, err
	}
	b := &beanstalkd{addr: "127.0.0.1:" + ports[0], idle: make(chan *beanstalk.Conn, callers)}
	defer func() {
		if err != nil {
			b.Close()
		}
	}()
	for range callers {
		err := s.retryUntilReady(ctx, func(context.Context) error {
			c, err := beanstalk.Dial("tcp", b.addr)
			if err == nil {
				b.idle <- c
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return b, nil
}

// beanstalkd implements the queue and worker interfaces. The beanstalkd server has no batch API. A
// connection handles only one request at a time, so each caller and each slot needs its own
// connection.
type beanstalkd struct {
	addr string
	// The idle channel is the pool of unused connections. Its capacity is the total number of
	// connections.
	idle chan *beanstalk.Conn
}

// beanstalkdTimeToRun is how long a worker may hold a job before the server releases it.
const beanstalkdTimeToRun = time.Minute

func (b *beanstalkd) Submit(context.Context) error {
	c := <-b.idle
	defer func() { b.idle <- c }()
	_, err := c.Put(payload, 1, 0, beanstalkdTimeToRun)
	return err
}

func (b *beanstalkd) RunWorkers(ctx context.Context, slots int, done func()) error {
	conns := make([]*beanstalk.Conn, slots)
	for i := range conns {
		c, err := beanstalk.Dial("tcp", b.addr)
		if err != nil {
			return fmt.Errorf("connect slot %d: %w", i+1, err)
		}
		defer c.Close()
		conns[i] = c
	}
	group, ctx := errgroup.WithContext(ctx)
	for _, c := range conns {
		stop := context.AfterFunc(ctx, func() { _ = c.Close() }) // unblocks Reserve
		group.Go(func() error {
			defer stop()
			return runBeanstalkdWorker(ctx, c, done)
		})
	}
	return group.Wait()
}

// runBeanstalkdWorker processes jobs for one slot until its connection is closed.
func runBeanstalkdWorker(ctx context.Context, c *beanstalk.Conn, done func()) error {
	for {
		id, _, err := c.Reserve(time.Hour)
		if err == nil {
			err = c.Delete(id)
		}
		if ctx.Err() != nil {
			return nil //nolint:nilerr // cancelling ctx closed the connection
		}
		if err != nil {
			return err
		}
		done()
	}
}

func (b *beanstalkd) Close() {
	for {
		select {
		case c := <-b.idle:
			_ = c.Close()
		default:
			return
		}
	}
}
