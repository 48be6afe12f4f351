//go:build ignore

// History-backup writes a backup with 15 days of history, for the dashboard's tests. It applies
// real commands to a state machine, with timestamps in the past.
//
//	go run scripts/lib/history-backup.go DIR INCIDENT
//
// The backup is DIR/backup.db. INCIDENT is a whole hour of the last day, in RFC 3339 format.
//
//   - Jobs of type payment.charge fail from 40 minutes before the incident until an hour after it.
//   - A few jobs of type email.send fail every day.
//   - Jobs of type invoice.render have taken three times as long for the last four days.
//   - The cluster is down from 60 until 48 hours before the incident.
//   - The schedule "export" creates a job every six hours.
//   - Jobs that completed more than a day ago are deleted.
package main

import (
	"context"
	"fmt"
	"log"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/model"
)

const day = 24 * time.Hour

func main() {
	log.SetFlags(0)
	if len(os.Args) != 3 {
		log.Fatal("usage: go run scripts/lib/history-backup.go DIR INCIDENT")
	}

	ctx := context.Background()
	incident, err := time.Parse(time.RFC3339, os.Args[2])
	check(err)
	machine, err := fsm.Open(ctx, fsm.Config{Dir: os.Args[1]})
	check(err)
	go func() { check(machine.Run(ctx)) }()

	g := &generator{machine: machine, now: incident.Add(-15 * day), random: rand.New(rand.NewPCG(1, 1))}
	g.apply(&command.Migrate{ToVersion: schema.NewestSupportedVersion})
	g.apply(&command.InitCluster{ClusterID: "history"})

	export := model.ScheduleSpec{
		Expressions: []string{"@every 6h"},
		Template:    model.Template{Spec: spec("report.export", "default")},
	}
	model.NormalizeScheduleSpec(&export)
	present := job.TimeOf(time.Now())
	g.apply(&command.SetSchedule{
		Name:           "export",
		Spec:           export,
		IntervalAnchor: present,
		TickCursor:     present,
		NextTickAt:     present.Add(6 * job.Hour),
	})

	for minute := g.now; time.Since(minute) > time.Minute; minute = minute.Add(5 * time.Minute) {
		g.now = minute
		g.runMinute(minute.Sub(incident))
	}

	_, err = machine.Backup(ctx, filepath.Join(os.Args[1], "backup.db"), time.Now(), "test")
	check(err)
}

func check(err error) {
	if err != nil {
		log.Fatal("history-backup: ", err)
	}
}

func spec(jobType, queue string) model.Spec {
	s := model.Spec{Type: jobType, Queue: queue, Priority: job.DefaultPriority, MaxAttempts: 1}
	model.NormalizeSpec(&s)
	return s
}

type generator struct {
	machine *fsm.Machine
	random  *rand.Rand
	index   uint64
	now     time.Time
}

// apply applies a command as the next log entry.
func (g *generator) apply(c command.Command) command.Result {
	g.index++
	entry := command.Entry{LeaderTime: job.TimeOf(g.now), WriterVersion: "test", Items: []command.Item{{Command: c}}}
	data, err := entry.Append(nil)
	check(err)

	results, err := g.machine.Apply([]fsm.Entry{{Index: g.index, Term: 1, Data: data}})
	check(err)
	if failure := results[0][0].Err; failure != nil {
		check(fmt.Errorf("%T: %w", c, failure))
	}
	return results[0][0]
}

// runMinute applies the commands of the minute that starts at an offset from the incident. The comment at the top
// of this file lists the periods.
func (g *generator) runMinute(offset time.Duration) {
	if offset >= -60*time.Hour && offset < -48*time.Hour {
		return
	}
	g.apply(&command.RecordUptime{})

	if offset%(10*time.Minute) != 0 {
		return
	}

	var chargeError, emailError string
	if offset >= -40*time.Minute && offset < time.Hour {
		chargeError = fmt.Sprintf("gateway refused order %d: certificate expired", g.index)
	}
	if offset%(5*time.Hour) == -2*time.Hour {
		emailError = fmt.Sprintf("550 mailbox user%d@example.com is unavailable", g.index)
	}
	renderTime := 2 * time.Second
	if offset > -4*day {
		renderTime *= 3
	}

	g.runJob(&command.Submit{Spec: spec("payment.charge", "billing")}, 800*time.Millisecond, chargeError)
	// Traffic is lowest at night.
	if load := 0.55 - 0.4*math.Cos(2*math.Pi*offset.Hours()/24); g.random.Float64() < load {
		g.runJob(&command.Submit{Spec: spec("invoice.render", "billing")}, renderTime, "")
		g.runJob(&command.Submit{Spec: spec("email.send", "mail")}, 200*time.Millisecond, emailError)
	}
	if offset%(6*time.Hour) == 0 {
		g.runJob(&command.TriggerSchedule{Schedule: "export"}, 10*time.Second, "")
	}
}

// runJob creates a job and runs one attempt, which fails unless errorMessage is empty.
func (g *generator) runJob(create command.Command, runTime time.Duration, errorMessage string) {
	id := g.apply(create).Job
	g.waitAbout(60 * time.Millisecond)

	fence := job.Fence(g.apply(&command.Dispatch{
		Job:           id,
		ExpectedQueue: queueOf(create),
		Assign:        command.Assignment{Agent: "ant", Session: "1", Node: "n1"},
	}).Index)
	g.apply(&command.StartAttempt{Job: id, Fence: fence})
	g.waitAbout(runTime)

	if errorMessage != "" {
		g.apply(&command.FinishAttempt{
			Job:          id,
			Fence:        fence,
			Outcome:      job.OutcomeFailed,
			NextState:    job.Failed,
			Error:        &job.Failure{Kind: "error", Message: errorMessage},
			ErrorPattern: model.NormalizeErrorMessage(errorMessage),
		})
		return
	}

	g.apply(&command.FinishAttempt{Job: id, Fence: fence, Outcome: job.OutcomeCompleted, NextState: job.Completed})
	if time.Since(g.now) > day {
		g.apply(&command.Delete{Jobs: []job.ID{id}})
	}
}

func queueOf(create command.Command) string {
	if submit, ok := create.(*command.Submit); ok {
		return submit.Spec.Queue
	}
	return ""
}

// waitAbout advances the clock by 70% to 130% of d.
func (g *generator) waitAbout(d time.Duration) {
	g.now = g.now.Add(time.Duration(float64(d) * (0.7 + 0.6*g.random.Float64())))
}
