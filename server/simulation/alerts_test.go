package simulation

import (
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

func (b *opBuilder) alertPath() string { return "/v1/alerts/" + b.pickName("a1", "a2") }

var alertRequests = []weightedGenerator{
	{8, (*opBuilder).tripSensor},
	{2, func(g *opBuilder) {
		g.tripSensor()
		g.maybeInterrupt()
	}},
	{4, func(g *opBuilder) { // the address filter rejects this channel, so its deliveries stay pending
		g.put("/v1/channels/pager", jsonObject{"type": "webhook", "url": "http://127.0.0.1:9/"})
		alert := pick(g,
			jsonObject{"min_severity": "info", "all_namespaces": g.chance(50)},
			jsonObject{"schedule": g.pickName("s1", "s2", "s3"), "no_success_for": pick(g, "5s", "2m"), "remind_every": "1m"},
			jsonObject{"events": []string{"job.failed", "job.submitted", "run.failed", "agent.offline"}, "resolve_after": "5s", "all_namespaces": g.chance(50)},
			jsonObject{"events": []string{"job.completed", "job.retrying"}, "type": "work"})
		alert["channel"], alert["group_wait"], alert["interval"] = "pager", "1s", "1s"
		g.put(g.alertPath(), alert)
		g.sleep(pick(g, time.Millisecond, 6*time.Second))
	}},
	{2, func(g *opBuilder) { g.delete(pick(g, g.alertPath(), "/v1/channels/pager")) }},
	{2, func(g *opBuilder) { g.post(g.alertPath()+"/mute", jsonObject{"for": pick(g, "2s", "1h")}) }},
	{1, func(g *opBuilder) { g.post(g.alertPath()+"/unmute", nil) }},
	{2, func(g *opBuilder) { g.get(g.alertPath() + pick(g, "", "/deliveries")) }},
}

// checkAlerts checks that each problem is tracked once, and that each alert's state is bounded. Cluster
// verification checks the channels and the deliveries.
func (e *episode) checkAlerts(namespace string) {
	for _, a := range listAll[api.Alert](e, namespace, "/v1/alerts", "alerts") {
		seen, individual := map[string]bool{}, 0
		for _, p := range a.Problems {
			if p.Overflow && p.Schedule != "" && len(a.Problems) < job.MaxAlertSubjects {
				e.failf("alert %s in namespace %s does not track schedule %s by name", a.Name, namespace, p.Schedule)
			}
			if !p.Overflow && p.Schedule+p.Workflow == "" {
				individual++
			}
			if seen[p.ID] || p.Count > p.Total || individual > job.MaxAlertProblems {
				e.failf("alert %s in namespace %s has the invalid problem %+v", a.Name, namespace, p)
			}
			seen[p.ID] = true
		}
	}
}

// An alert in fleetNamespace reports the custom events of this type to a webhook at this address.
const (
	watchedEvent = "sensor.tripped"
	receiverIP   = "127.1.0.1"
)

func (b *opBuilder) tripSensor() {
	b.add(operation{
		MethodOrAction: http.MethodPost, Namespace: fleetNamespace, Path: "/v1/events", Body: encodeJSON(jsonObject{"type": watchedEvent}),
		Node: b.IntN(clusterSize), MustSucceed: b.mustSucceed,
	})
}

// alertReceiver is a slow webhook that rejects every fourth request.
type alertReceiver struct {
	failf func(format string, args ...any)

	mu         sync.Mutex
	requests   int
	countsByID map[string]int64 // the number of events in each accepted message
	total      int64
}

func (r *alertReceiver) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	var message struct{ Data api.AlertMessage }
	err := json.NewDecoder(req.Body).Decode(&message)
	time.Sleep(300 * time.Millisecond)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.requests++; err != nil || r.requests%4 == 0 {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	var count int64
	for _, p := range message.Data.Problems {
		if p.Kind == watchedEvent {
			count += p.Count
		}
	}
	id := req.Header.Get("Webhook-Id")
	if first, repeated := r.countsByID[id]; !repeated {
		r.countsByID[id] = count
		r.total += count
	} else if count != first {
		r.failf("alert message %s reported %d events, and then %d", id, first, count)
	}
}

// checkAlertDeliveries checks that each watched event in the log is counted in exactly one message.
func (e *episode) checkAlertDeliveries() {
	e.cluster.Eventually("the alert's messages", func() error {
		e.receiver.mu.Lock()
		defer e.receiver.mu.Unlock()
		if got, want := e.receiver.total, e.log.watchedEvents.Load(); got != want {
			return fmt.Errorf("they report %d events, but %d were committed", got, want)
		}
		return nil
	})
}
