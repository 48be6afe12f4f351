package featuretest_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/simtest"
)

// outputProgram is a random handler. It runs some steps, with questions and suspensions between them, and then exports rows with a
// checkpoint after each. It can fail anywhere. Each value that it sends is unique.
type outputProgram struct {
	sleepsAfter []bool // one for each step
	rows        int

	mu  sync.Mutex
	rng *rand.Rand
	// failures and rejections count how often the handler may still fail, and still end with a permanent failure.
	failures, rejections int
	lastValue            int
	// final holds the values of the latest success of each step, and then of each row.
	final [][]string
}

func newOutputProgram(seed uint64) *outputProgram {
	rng := rand.New(rand.NewPCG(seed, 0))
	p := &outputProgram{rng: rng, rows: rng.IntN(4), failures: rng.IntN(6)}
	for range rng.IntN(6) {
		p.sleepsAfter = append(p.sleepsAfter, rng.IntN(2) == 0)
	}
	if len(p.sleepsAfter) > 0 {
		p.rejections = rng.IntN(3)
	}
	p.final = make([][]string, len(p.sleepsAfter)+p.rows)
	return p
}

func (p *outputProgram) intN(n int) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.rng.IntN(n)
}

func (p *outputProgram) mayFail() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.failures == 0 || p.rng.IntN(4) > 0 {
		return nil
	}
	p.failures--
	return errors.New("planned failure")
}

// produce sends the values of one step or row, and may then fail.
func (p *outputProgram) produce(j *agent.Job[int], part int) error {
	var values []string
	for range []int{0, 1, 3, 700}[p.intN(4)] { // 700 values are stored in several batches
		p.mu.Lock()
		p.lastValue++
		value := p.lastValue
		p.mu.Unlock()
		if err := j.Send(value); err != nil {
			return err
		}
		values = append(values, strconv.Itoa(value))
	}
	time.Sleep(time.Duration(p.intN(300)) * time.Millisecond)

	p.mu.Lock()
	p.final[part] = values
	p.mu.Unlock()
	return p.mayFail()
}

// questionAfter returns the value that the handler sends between a step and the next one, or "" after the last step.
func (p *outputProgram) questionAfter(step int) string {
	if step >= len(p.sleepsAfter)-1 {
		return ""
	}
	return strconv.Itoa(-1 - step)
}

// wantedOutput returns the values that a reader must have once the job has finished.
func (p *outputProgram) wantedOutput() (values []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for part := range p.final {
		values = append(values, p.final[part]...)
		if question := p.questionAfter(part); question != "" {
			values = append(values, question)
		}
	}
	return values
}

func (p *outputProgram) run(ctx context.Context, j *agent.Job[int]) error {
	for i, sleeps := range p.sleepsAfter {
		_, err := agent.Step(ctx, "step "+strconv.Itoa(i), func(context.Context) (any, error) { return nil, p.produce(j, i) })
		if question := p.questionAfter(i); err == nil && question != "" {
			err = j.Send(job.JSON(question)) // outside any step, so every replay reaches it
		}
		if err == nil && sleeps {
			err = agent.Sleep(ctx, "sleep "+strconv.Itoa(i), 90*time.Second)
		}
		if err == nil {
			err = p.mayFail()
		}
		if err != nil {
			return err
		}
	}

	for row := len(j.LastCheckpoint); row < p.rows; row++ {
		if err := p.produce(j, len(p.sleepsAfter)+row); err != nil {
			return err
		}
		if err := j.Checkpoint(ctx, make([]byte, row+1)); err != nil {
			return err
		}
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if p.rejections > 0 {
		p.rejections--
		return agent.Permanent(errors.New("planned rejection"))
	}
	return nil
}

// streamReader assembles a job's output from its job stream, over any number of connections.
type streamReader struct {
	lastID string
	output []byte
}

// read continues for at most maxParts parts, and returns the job's final state if it reached the end.
func (r *streamReader) read(t *testing.T, c *client.Client, id job.ID, maxParts int) job.State {
	t.Helper()
	for p, err := range c.Jobs.Watch(t.Context(), id, client.WatchOptions{After: r.lastID}) {
		mustSucceed(t, err)
		if p.Missing > 0 || p.Discard > int64(len(r.output)) {
			t.Fatalf("after %d bytes: got %s", len(r.output), p.String())
		}
		r.lastID = p.ID
		r.output = r.output[:len(r.output)-int(p.Discard)]
		if len(p.Data) > 0 {
			r.output = fmt.Appendf(r.output, "%s\n", []byte(p.Data))
		}

		if p.End != nil {
			return p.End.State
		}
		if maxParts--; maxParts == 0 {
			break
		}
	}
	return 0
}

// pageReader assembles a job's output from its watch stream, over any number of connections.
type pageReader struct {
	page   *watchPage
	values []positionedValue
}

type positionedValue struct {
	attempt, end int
	text         string
}

// read continues up to the end event. It does not take that event's ID, so that it can resume after a retry.
func (r *pageReader) read(t *testing.T, n *simtest.Node) {
	t.Helper()
	r.page.request("GET", n, 200)
	var name, id string
	for r.page.lines.Scan() {
		field, value, _ := strings.Cut(r.page.lines.Text(), ": ")
		switch field {
		case "id":
			id = value
		case "event":
			name = value
		case "data":
			if name == "end" {
				return
			}
			r.page.lastID = id
			r.apply(t, name, value)
		}
	}
	t.Fatal("the watch stream has no end event")
}

func (r *pageReader) apply(t *testing.T, name, data string) {
	t.Helper()
	var e struct {
		Data            json.RawMessage
		Attempt, Offset int
	}
	mustSucceed(t, json.Unmarshal([]byte(data), &e))

	switch name {
	case "output":
		v := positionedValue{text: string(e.Data)}
		succeeds(fmt.Sscanf(r.page.lastID, "%d.%d", &v.attempt, &v.end))(t)
		r.values = append(r.values, v)
	case "restart":
		r.values = slices.DeleteFunc(r.values, func(v positionedValue) bool {
			return v.attempt > e.Attempt || v.attempt == e.Attempt && v.end > e.Offset
		})
	case "missing":
		t.Fatalf("after %d values: got missing %s", len(r.values), data)
	}
}

func (r *pageReader) output() (values []string) {
	for _, v := range r.values {
		values = append(values, v.text)
	}
	return values
}

func TestLateReaderMatchesLiveReader(t *testing.T) {
	t.Parallel()
	programsPerSeed := testenv.NormalOrLong(5, 15)
	for seed := range testenv.NormalOrLong(1, 14) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
				var programs []*outputProgram
				for i := range programsPerSeed {
					programs = append(programs, newOutputProgram(uint64(programsPerSeed*seed+i)))
				}
				sim.Start(3)
				sim.StartAgent(agent.Config{Slots: programsPerSeed}, func(a *agent.Agent) {
					agent.Handle(a, "program", func(ctx context.Context, j *agent.Job[int]) (any, error) {
						return nil, programs[j.Args].run(ctx, j)
					})
				})

				var comparisons sync.WaitGroup
				for i, p := range programs {
					submission := api.Submission{Type: "program", Payload: i, MaxAttempts: 20, Retry: api.RetryPolicy{Initial: time.Millisecond}}
					id := succeeds(sim.Client().Submit(t.Context(), submission))(t).ID
					comparisons.Go(func() { compareReaders(t, sim, rand.New(rand.NewPCG(uint64(seed), uint64(i))), p, id) })
				}
				comparisons.Wait()
			})
		})
	}
}

// compareReaders follows a job live, and retries it from a random step until it completes. Whenever the job has
// finished, the live readers and new ones must have the output of the latest successes of its steps and rows.
func compareReaders(t *testing.T, sim *simtest.Cluster, rng *rand.Rand, p *outputProgram, id job.ID) {
	t.Helper()
	anyNode := func() *simtest.Node { return sim.Nodes[rng.IntN(len(sim.Nodes))] }
	newPage := func() *pageReader {
		return &pageReader{page: newWatchPage(t, sim, api.WatchTokenRequest{Job: id, Output: true})}
	}

	var liveStream streamReader
	livePage := newPage()
	for {
		var following sync.WaitGroup
		pageNode := anyNode()
		following.Go(func() { livePage.read(t, pageNode) })
		var state job.State
		for state == 0 {
			state = liveStream.read(t, anyNode().Client, id, 1+rng.IntN(500))
		}
		following.Wait()

		time.Sleep(pastOutputBuffer)
		var lateStream streamReader
		lateStream.read(t, anyNode().Client, id, -1)
		latePage := newPage()
		latePage.read(t, anyNode())

		want := p.wantedOutput()
		for reader, got := range map[string][]string{
			"live stream": strings.Fields(string(liveStream.output)),
			"late stream": strings.Fields(string(lateStream.output)),
			"live page":   livePage.output(),
			"late page":   latePage.output(),
		} {
			if !slices.Equal(got, want) {
				t.Fatalf("job %d is %s: the %s has %d values, want %d\ngot  %.300s\nwant %.300s",
					id, state, reader, len(got), len(want), strings.Join(got, " "), strings.Join(want, " "))
			}
		}

		if state == job.Completed {
			return
		}
		from := "step " + strconv.Itoa(rng.IntN(len(p.sleepsAfter)))
		succeeds(sim.Client().Jobs.RetryWith(t.Context(), id, api.JobRetryRequest{From: from}))(t)
	}
}
