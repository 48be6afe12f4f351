package servertest_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/sdk/go/task"
	"github.com/orrery-io/orrery/server"
)

// Email is the payload of the example jobs, and Receipt is their result.
type (
	Email   struct{ To string }
	Receipt struct{ ID string }
)

var emailTask = task.Definition[Email, Receipt]{Type: "email.send"}

func Example_submit() {
	ctx := context.Background()
	c, err := client.New(client.Config{Addr: exampleURL()}) // in a real program, use an address such as http://127.0.0.1:7700
	if err != nil {
		fmt.Println(err)
		return
	}
	j, err := emailTask.Enqueue(ctx, c, Email{To: "ada@example.org"}, task.Priority(9), task.Timeout(time.Minute))
	if err != nil {
		fmt.Println(err) // if the error's kind is job.Unknown, the job may exist; otherwise it was not submitted
		return
	}
	receipt, err := j.Result(ctx)
	fmt.Println(receipt.ID, err)
	// Output: receipt for ada@example.org <nil>
}

func Example_wait() {
	ctx, c := context.Background(), exampleClient()
	j, err := emailTask.Enqueue(ctx, c, Email{To: "nobody"})
	if err != nil {
		fmt.Println(err)
		return
	}
	_, err = j.Result(ctx)
	if ended, ok := errors.AsType[*client.NoResultError](err); ok {
		fmt.Println(ended.Job.State, "after attempt", ended.Job.LatestAttemptNumber())
		fmt.Println(ended.Job.Error.Kind, "-", ended.Job.Error.Message)
	}
	// Output:
	// failed after attempt 1
	// smtp - nobody is not a valid address
}

func Example_submitAndWait() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	j, err := exampleClient().SubmitAndWait(ctx, api.Submission{
		Type:    "email.send",
		Payload: Email{To: "ada@example.org"},
		Retry:   api.RetryPolicy{Backoff: job.BackoffFixed, Initial: 5 * time.Second},
		Timeout: 30 * time.Second,
	})
	if err != nil {
		fmt.Println(err) // ctx ended, or no node can be reached
		return
	}
	fmt.Printf("%s %s\n", j.State, j.Result)
	// A job's timestamps and durations use the types of package job, which can be printed or
	// converted.
	fmt.Println(j.FinishedAt.Sub(j.CreatedAt).Duration() < time.Minute, j.Timeout)
	// Output:
	// completed {"ID":"receipt for ada@example.org"}
	// true 30s
}

func Example_submitBatch() {
	ctx, c := context.Background(), exampleClient()
	var batch []api.Submission
	for _, to := range []string{"ann@example.org", "bob@example.org", "cy@example.org"} {
		batch = append(batch, api.Submission{Type: "email.send", Payload: Email{To: to}})
	}
	batch[1].Type = "not a name"
	res, err := c.SubmitBatch(ctx, batch, client.BatchOptions{})
	if _, isPartial := errors.AsType[*client.ItemsRejectedError](err); err != nil && !isPartial {
		fmt.Println(err) // the whole request failed
		return
	}
	fmt.Println(res.Accepted, "accepted,", res.Rejected, "rejected")
	for i, item := range res.Items {
		if item.Problem != nil {
			fmt.Printf("%d: %s\n", i, item.Problem.Code)
			continue
		}
		j, err := c.Wait(ctx, item.ID)
		if err != nil {
			fmt.Println(err)
			return
		}
		fmt.Printf("%d: %s\n", i, j.State)
	}
	// Output:
	// 2 accepted, 1 rejected
	// 0: completed
	// 1: invalid_value
	// 2: completed
}

func Example_list() {
	ctx, c := context.Background(), exampleClient()
	for i := range 5 {
		s := api.Submission{Type: "email.send", Tags: []string{"newsletter"}, Payload: Email{To: fmt.Sprintf("%d@example.org", i)}}
		if _, err := c.SubmitAndWait(ctx, s); err != nil {
			fmt.Println(err)
			return
		}
	}
	opts := client.ListOptions{
		Filter: client.Filter{
			Tags:         []string{"newsletter"},
			States:       []job.State{job.Completed, job.Failed},
			CreatedAfter: time.Now().Add(-24 * time.Hour),
		},
		PageSize: 2, // List fetches further pages as the loop advances
	}
	for j, err := range c.Jobs.List(ctx, opts) {
		if err != nil {
			fmt.Println(err)
			return
		}
		fmt.Printf("%s %s\n", j.Payload, j.State)
	}
	// Output:
	// {"To":"4@example.org"} completed
	// {"To":"3@example.org"} completed
	// {"To":"2@example.org"} completed
	// {"To":"1@example.org"} completed
	// {"To":"0@example.org"} completed
}

func Example_events() {
	ctx, c := context.Background(), exampleClient()
	j, err := c.Submit(ctx, api.Submission{Type: "email.send", Payload: Email{To: "ada@example.org"}})
	if err != nil {
		fmt.Println(err)
		return
	}
	// Set After to a pointer to the zero EventID to read the feed from its first event. Leave After
	// nil to receive only new events.
	opts := client.EventOptions{After: new(job.EventID), Jobs: []job.ID{j.ID}}
	for e, err := range c.Events.List(ctx, opts) {
		if err != nil {
			fmt.Println(err)
			return
		}
		// To resume later, save e.ID and pass it as After.
		if e.Type == job.JobSubmitted || e.EndsJob() {
			fmt.Println(e.Type, e.Queue, e.State)
		}
		if e.EndsJob() {
			break
		}
	}
	// Output:
	// job.submitted default pending
	// job.completed default completed
}

func Example_logs() {
	ctx, c := context.Background(), exampleClient()
	j, err := c.Submit(ctx, api.Submission{Type: "email.send", Payload: Email{To: "ada@example.org"}})
	if err != nil {
		fmt.Println(err)
		return
	}
	for l, err := range c.Jobs.Logs(ctx, j.ID, client.LogOptions{Follow: true}) {
		if err != nil {
			fmt.Println(err)
			return
		}
		fmt.Printf("attempt %d, line %d, %s: %s\n", l.Attempt, l.Seq, l.Level, l.Text)
	}
	// Output:
	// attempt 1, line 1, info: connecting
	// attempt 1, line 2, info: sent to ada@example.org
}

func Example_putSchedule() {
	ctx, c := context.Background(), exampleClient()
	nightly := api.ScheduleDefinition{
		Expressions: []string{"30 2 * * *"},
		Timezone:    "Europe/Berlin",
		Overlap:     job.OverlapSkip,
		CatchUp:     api.CatchUpConfig{Policy: job.CatchUpLast, Window: 6 * time.Hour},
		Template: api.ScheduleTemplate{
			Type:    "email.send",
			Payload: Email{To: "ops@example.org"},
			Timeout: 10 * time.Minute,
		},
	}
	s, err := c.Schedules.Put(ctx, "nightly", nightly, client.Precondition{Absent: true})
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(s.Name, "is", s.State, "-", s.Summary)

	next, err := c.Schedules.NextTicks(ctx, "nightly", 2, time.Date(2027, 3, 27, 12, 0, 0, 0, time.UTC))
	if err != nil {
		fmt.Println(err)
		return
	}
	for _, p := range next.Next {
		fmt.Println(p.Local, p.Zone)
	}

	// The Absent precondition makes the request fail if a schedule with this name already exists.
	_, err = c.Schedules.Put(ctx, "nightly", nightly, client.Precondition{Absent: true})
	if e, ok := errors.AsType[*client.Error](err); ok {
		fmt.Println(e.Code)
	}
	if err := c.Schedules.Delete(ctx, "nightly", client.Precondition{Revision: s.Rev}); err != nil {
		fmt.Println(err)
	}
	// Output:
	// nightly is active - at 02:30 every day, Europe/Berlin
	// 2027-03-28T03:00:00+02:00 CEST
	// 2027-03-29T02:30:00+02:00 CEST
	// precondition_failed
}

func Example_error() {
	_, err := exampleClient().Jobs.Get(context.Background(), 1_000_000_000)
	fmt.Println(errors.Is(err, job.ErrJobNotFound))
	if e, ok := errors.AsType[*client.Error](err); ok {
		fmt.Println(e.Kind() == job.NotFound, e.Status, e.Code)
	}
	// Output:
	// true
	// true 404 job_not_found
}

// The examples share one node and one agent in this process. stopServer is nil until
// startServerOnce has run.
var (
	startServerOnce = sync.OnceValues(startExampleServer)
	stopServer      func()
)

// TestMain stops the server if an example started it.
func TestMain(m *testing.M) {
	code := m.Run()
	if stopServer != nil {
		stopServer()
	}
	os.Exit(code)
}

func startExampleServer() (url string, err error) {
	data, err := os.MkdirTemp("", "examples-")
	if err != nil {
		return "", err
	}
	node, err := server.New(server.Config{Data: data, HTTP: "127.0.0.1:0"})
	if err != nil {
		return "", err
	}
	a, err := agent.New(agent.Config{Addrs: []string{node.URL()}, Slots: 4, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		return "", err
	}
	agent.Handle(a, "email.send", func(_ context.Context, j *agent.Job[Email]) (Receipt, error) {
		if !strings.Contains(j.Args.To, "@") {
			return Receipt{}, agent.Permanent(&agent.Error{Kind: "smtp", Message: j.Args.To + " is not a valid address"})
		}
		j.Logf("connecting")
		j.Logf("sent to %s", j.Args.To)
		return Receipt{ID: "receipt for " + j.Args.To}, nil
	})
	ctx, stopNode := context.WithCancel(context.Background())
	agentCtx, stopAgent := context.WithCancel(ctx)
	var runs, agents sync.WaitGroup
	runs.Go(func() { _ = node.Run(ctx) })
	agents.Go(func() { _ = a.Run(agentCtx) })
	stopServer = func() {
		stopAgent()
		agents.Wait()
		stopNode()
		runs.Wait()
		_ = os.RemoveAll(data)
	}
	return node.URL(), nil
}

func exampleURL() string {
	url, err := startServerOnce()
	if err != nil {
		panic(err)
	}
	return url
}

func exampleClient() *client.Client {
	c, err := client.New(client.Config{Addr: exampleURL()})
	if err != nil {
		panic(err)
	}
	return c
}
