package main

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// submissionOrder returns the correlation IDs of all jobs, oldest first.
func (c *cluster) submissionOrder(t *testing.T) (ids []string) {
	var jobs []*job.Job
	for j, err := range c.Jobs.List(t.Context(), client.ListOptions{PageSize: 500}) {
		check(t, err)
		jobs = append(jobs, j)
	}
	slices.SortFunc(jobs, func(a, b *job.Job) int { return cmp.Compare(a.ID, b.ID) })
	for _, j := range jobs {
		ids = append(ids, j.CorrelationID)
	}
	return ids
}

func (c *cluster) wantOrder(t *testing.T, want ...string) {
	t.Helper()
	if got := c.submissionOrder(t); !slices.Equal(got, want) {
		t.Fatalf("the jobs are %v, want %v", got, want)
	}
}

func TestSeveralRelaysSubmitOutboxRowsInOrder(t *testing.T) {
	b, c := newPostgres(t), startCluster(t, 1)
	for range 3 {
		startRelay(t, os.Args[0], b, c.Addrs()[0], "--batch-size=7").waitForLog(t, "connected")
	}

	var ids []string
	for range 6 {
		var rows []string
		for range 50 {
			ids = append(ids, strconv.Itoa(len(ids)))
			rows = append(rows, jobMessage(ids[len(ids)-1]))
		}
		b.publish(true, slices.Insert(rows, 20, `{"type":"echo","typo":1}`, `{"type":"echo","depends_on":[{"item":0}]}`)...)
	}
	waitFor(t, "an empty outbox", b.drained)
	c.wantOrder(t, ids...)
}

func TestPostponedRowHoldsBackOnlyItsLane(t *testing.T) {
	for name, lanes := range map[string]struct{ blocked, follower, other string }{
		"type":         {`"type":"a"`, `"type":"\u0061"`, `"type":"b"`},
		"ordering key": {`"type":"a","ordering_key":"x"`, `"type":"b","ordering_key":"x"`, `"type":"a","ordering_key":"y"`},
	} {
		for _, batchSize := range []string{"1", "200"} {
			t.Run(name+"/"+batchSize, func(t *testing.T) {
				b, c := newPostgres(t), startCluster(t, 1)
				row := func(lane, id string) string { return fmt.Sprintf(`{%s,"correlation_id":%q}`, lane, id) }
				var allowed atomic.Bool
				addr := startFilter(t, c, func(body []byte) int {
					if bytes.Contains(body, []byte("large")) && !allowed.Load() {
						return http.StatusRequestEntityTooLarge
					}
					return 0
				})
				start := func() process {
					return startRelay(t, os.Args[0], b, addr, "--batch-size", batchSize, "--claim-timeout=4s")
				}

				b.publish(true, row(lanes.blocked, "large"), row(lanes.follower, "second"), row(lanes.other, "other 1"))
				first := start()
				c.waitForJobs(t, map[string]int{"other 1": 1})

				// Another relay finds the lane blocked too, even after the first has crashed.
				start()
				first.Kill()
				b.publish(true, row(lanes.follower, "third"), row(lanes.other, "other 2"))
				waitFor(t, "the other lane", func() bool { return c.jobCounts(t)["other 2"] == 1 })

				allowed.Store(true)
				waitFor(t, "an empty outbox", b.drained)
				c.wantOrder(t, "other 1", "other 2", "large", "second", "third")
			})
		}
	}
}

func TestOutboxFillsAQuotaInOrder(t *testing.T) {
	b, c := newPostgres(t), startCluster(t, 1)
	var ids, rows []string
	for i := range 50 {
		ids = append(ids, strconv.Itoa(i))
		rows = append(rows, jobMessage(ids[i]))
	}

	for round, quota := range []int{7, 30, 50} {
		_, err := c.Namespaces.SetQuotas(t.Context(), "default", api.QuotaLimits{PendingJobs: int64(quota)})
		check(t, err)
		if round == 0 {
			b.publish(true, rows...)
			startRelay(t, os.Args[0], b, c.Addrs()[0], "--claim-timeout=10m") // a retry must not wait for it
		}
		waitFor(t, "a full quota", func() bool { return len(c.jobCounts(t)) == quota })
		c.wantOrder(t, ids[:quota]...)
	}
}

func TestRowWithDistantNextTryDoesNotStallTheOutbox(t *testing.T) {
	b, c := newPostgres(t), startCluster(t, 1)
	conn, err := pgx.Connect(t.Context(), b.url)
	check(t, err)
	defer conn.Close(t.Context())
	_, err = conn.Exec(t.Context(), "INSERT INTO "+b.name+" (job, next_try) VALUES ($1, 'infinity')", jobMessage("parked"))
	check(t, err)

	b.publish(true, jobMessage("a"))
	startRelay(t, os.Args[0], b, c.Addrs()[0])
	waitFor(t, "a job", func() bool { return len(c.jobCounts(t)) > 0 })
	if got := c.jobCounts(t); !maps.Equal(got, map[string]int{"a": 1}) {
		t.Errorf("the jobs are %v, want only a", got)
	}
}
