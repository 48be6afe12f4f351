package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9"
)

// gapTest drives a Redis source without a cluster. Its entries have the IDs 1-0, 1-1 and so on.
type gapTest struct {
	*testing.T
	broker *broker
	server *redis.Client
}

func newGapTest(t *testing.T) gapTest { return gapTest{t, newRedis(t), redisClient(t)} }

func (g gapTest) add(count int) { g.broker.publish(true, slices.Repeat([]string{"{}"}, count)...) }

func (g gapTest) do(command string, args ...any) {
	g.Helper()
	check(g.T, g.server.Do(g.Context(), append([]any{command, g.broker.name}, args...)...).Err())
}

func (g gapTest) connect() source {
	cfg, err := parseConfig("redis", []string{"--url", g.broker.url, "--stream", g.broker.name})
	check(g.T, err)
	connect, err := redisConnector(cfg)
	check(g.T, err)
	src, err := connect(g.Context())
	check(g.T, err)
	g.Cleanup(src.Close)
	return src
}

// consume fetches and acknowledges one batch of the given size.
func (g gapTest) consume(src source, want int) {
	g.Helper()
	batch, err := src.Fetch(g.Context())
	check(g.T, err)
	if len(batch) != want {
		g.Fatalf("got %d messages, want %d", len(batch), want)
	}

	for _, m := range batch {
		m.outcome = accepted
	}
	if want > 0 {
		check(g.T, src.Settle(g.Context(), batch))
	}
}

// checkReports expects one report for each count of lost entries.
func (g gapTest) checkReports(counts ...int) {
	g.Helper()
	reports, err := g.server.XRange(g.Context(), g.broker.name+".rejected", "-", "+").Result()
	check(g.T, err)
	matches := func(report redis.XMessage, count int) bool {
		return strings.HasPrefix(report.Values[reasonField].(string), fmt.Sprintf("%d of the stream's entries", count))
	}
	if !slices.EqualFunc(reports, counts, matches) {
		g.Fatalf("got the reports %v, want the counts %v", reports, counts)
	}
}

func TestRedisReportsEachGapOnce(t *testing.T) {
	g := newGapTest(t)
	src := g.connect()
	g.consume(src, 0)

	g.add(5)
	g.do("XTRIM", "MAXLEN", 2)
	g.consume(src, 2)
	g.checkReports(3)

	g.add(4)
	g.do("XTRIM", "MAXLEN", 0)
	var relays sync.WaitGroup
	for _, src := range []source{src, g.connect()} {
		relays.Go(func() {
			if _, err := src.Fetch(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
	relays.Wait()
	g.checkReports(3, 4)

	g.add(1)
	g.consume(src, 1)
	g.checkReports(3, 4)
}

func TestRedisReportsGapCreatedWhileWaiting(t *testing.T) {
	g, c := newGapTest(t), startCluster(t, 1)
	r := startRelay(t, os.Args[0], g.broker, c.Addrs()[0])
	g.broker.publish(true, jobMessage("read"))
	c.waitForJobs(t, map[string]int{"read": 1})

	_, err := g.server.TxPipelined(t.Context(), func(tx redis.Pipeliner) error {
		for _, id := range []string{"trimmed", "trimmed", "kept"} {
			tx.Do(t.Context(), "XADD", g.broker.name, "MAXLEN", 1, "1-*", "job", jobMessage(id))
		}
		return nil
	})
	check(t, err)

	c.waitForJobs(t, map[string]int{"read": 1, "kept": 1})
	g.checkReports(2)
	r.waitForLog(t, "2 of the stream's entries")
}

func TestRedisDoesNotReportEntriesThatWereRead(t *testing.T) {
	g := newGapTest(t)
	src := g.connect()
	g.add(3)
	g.consume(src, 3)

	g.do("XDEL", "1-2")
	g.add(2)
	g.consume(src, 2)

	g.do("XDEL", "1-0", "1-1", "1-3", "1-4")
	g.add(2)
	g.consume(src, 2)

	g.add(2)
	g.do("XTRIM", "MAXLEN", 2)
	g.consume(src, 2)

	check(t, g.server.XGroupSetID(t.Context(), g.broker.name, "orrery-relay", "0").Err())
	g.consume(src, 2)

	g.do("XTRIM", "MAXLEN", 0)
	g.consume(src, 0)
	g.checkReports()
}

func TestRedisDoesNotReportEntriesOlderThanGroup(t *testing.T) {
	for start, unread := range map[string]int{"0": 3, "$": 1} {
		t.Run(start, func(t *testing.T) {
			g := newGapTest(t)
			g.add(5)
			g.do("XTRIM", "MAXLEN", 2)
			check(t, g.server.XGroupCreate(t.Context(), g.broker.name, "orrery-relay", start).Err())
			g.add(1)
			src := g.connect()
			g.consume(src, unread)

			g.add(2)
			g.do("XTRIM", "MAXLEN", 1)
			g.consume(src, 1)
			g.checkReports(1)
		})
	}
}

func TestRedisContinuesIfGapReportFails(t *testing.T) {
	g := newGapTest(t)
	check(t, g.server.Set(t.Context(), g.broker.name+".rejected", "not a stream", 0).Err())
	src := g.connect()
	g.add(1)
	g.consume(src, 1)

	g.add(2)
	g.do("XTRIM", "MAXLEN", 1)
	g.consume(src, 1)
}

// Redis 7.0 does not write a group's entries-read counter to the append-only file when the group reads.
func TestRedisDoesNotReportGapAfterRestart(t *testing.T) {
	g := newGapTest(t)
	src := g.connect()
	for range 2 {
		g.add(2)
		g.consume(src, 2)
	}

	check(t, g.server.Do(t.Context(), "DEBUG", "LOADAOF").Err())
	g.do("XTRIM", "MAXLEN", 0)
	g.add(1)
	g.consume(src, 1)
	g.checkReports()
}

// Redis 8 resets the counter if a producer trims the stream between the check and XREADGROUP.
func TestRedisReportsEveryEntryTrimmedWhileReading(t *testing.T) {
	g := newGapTest(t)
	src := g.connect()
	g.consume(src, 0)

	const total = 2000
	produced := make(chan error, 1)
	go func() {
		var err error
		for i := 0; i < total && err == nil; i++ {
			err = g.server.Do(t.Context(), "XADD", g.broker.name, "MAXLEN", 1, "*", "job", "{}").Err()
		}
		produced <- err
	}()

	var delivered atomic.Int64
	var relays sync.WaitGroup
	for _, src := range []source{src, g.connect()} {
		relays.Go(func() {
			for len(produced) == 0 {
				batch, _, err := src.(*redisSource).read(t.Context(), 10)
				if err != nil {
					t.Error(err)
					return
				}
				delivered.Add(int64(len(batch)))
			}
		})
	}
	relays.Wait()
	check(t, <-produced)
	g.do("XTRIM", "MAXLEN", 0)
	_, _, err := src.(*redisSource).read(t.Context(), 10)
	check(t, err)

	reports, err := g.server.XRange(t.Context(), g.broker.name+".rejected", "-", "+").Result()
	check(t, err)
	var reported int64
	for _, report := range reports {
		var count int64
		_, err := fmt.Sscan(report.Values[reasonField].(string), &count)
		check(t, err)
		reported += count
	}
	if delivered.Load()+reported != total {
		t.Errorf("%d entries were delivered and %d reported, want %d in total", delivered.Load(), reported, total)
	}
}
