package main

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestKillsYieldExactlyOneJobPerMessage(t *testing.T) {
	requireEnv(t, "ORRERY_TEST_LONG")
	forEachBroker(t, func(t *testing.T, b *broker) {
		count := 10_000
		if b.args[0] == "postgres" {
			count = 2500 // a batch with an invalid row takes four requests, so there are as many kills
		}
		if got := runWithKills(t, b, os.Args[0], count); got != (violations{}) {
			t.Errorf("violations: %+v", got)
		}
	})
}

// TestMutantsAreDetected shows that the kill test fails for relays with deliberate bugs.
func TestMutantsAreDetected(t *testing.T) {
	requireEnv(t, "ORRERY_TEST_LONG")
	const ackEarly = `for _, m := range batch { m.outcome = accepted }
		if err := src.Settle(ctx, batch); err != nil { return err }
		for _, m := range batch { m.outcome = pending }
		if r.deliver(ctx, batch); true { return nil }`
	for _, mutant := range []struct {
		name, file, old, new string
		count                func(violations) int
	}{
		{"no keys", "message.go", `fields["idempotency_key"] =`, "_ =", func(v violations) int { return v.duplicated }},
		{"early acknowledgment", "relay.go", "r.deliver(ctx, batch)", ackEarly, func(v violations) int { return v.lost }},
	} {
		t.Run(mutant.name, func(t *testing.T) {
			program := buildMutant(t, mutant.file, mutant.old, mutant.new)
			forEachBroker(t, func(t *testing.T, b *broker) {
				if mutant.count(runWithKills(t, b, program, 1000)) == 0 {
					t.Error("the bug was not detected")
				}
			})
		})
	}
}

func buildMutant(t *testing.T, file, old, replacement string) string {
	code, err := os.ReadFile(file)
	check(t, err)
	if !bytes.Contains(code, []byte(old)) {
		t.Fatalf("%s no longer contains %q", file, old)
	}
	dir := t.TempDir()
	mutated, overlay, program := filepath.Join(dir, file), filepath.Join(dir, "overlay.json"), filepath.Join(dir, "relay")
	check(t, os.WriteFile(mutated, bytes.Replace(code, []byte(old), []byte(replacement), 1), 0o600))
	check(t, os.WriteFile(overlay, fmt.Appendf(nil, `{"Replace":{%q:%q}}`, file, mutated), 0o600))
	if out, err := exec.Command("go", "build", "-ldflags=-s", "-overlay", overlay, "-o", program).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return program
}

// violations counts messages. An unexpected job belongs to a rolled-back or invalid message.
type violations struct{ lost, duplicated, unexpected, wronglySetAside, notSetAside, reordered int }

// killTest runs two relays. It forwards their requests to the cluster itself, so that it can kill
// processes while a batch is in flight.
type killTest struct {
	t       *testing.T
	broker  *broker
	cluster *cluster
	program string

	relays   [2]process
	proxies  [2]*httptest.Server
	requests chan heldRequest

	valid, invalid []string // correlation IDs and bodies

	batches, relayKills, leaderKills, brokerKills int
}

type heldRequest struct {
	relay    int
	request  *http.Request
	response chan *httptest.ResponseRecorder
}

// runWithKills commits count valid messages, along with 1% invalid and 10% rolled-back ones.
func runWithKills(t *testing.T, b *broker, program string, count int) violations {
	k := &killTest{t: t, broker: b, cluster: startCluster(t, 3), program: program, requests: make(chan heldRequest)}
	for i := range k.relays {
		k.proxies[i] = httptest.NewServer(k.holdRequests(i))
		t.Cleanup(k.proxies[i].Close)
		k.start(i)
	}
	for deadline := time.Now().Add(20 * time.Minute); len(k.valid) < count || !b.drained(); {
		if time.Now().After(deadline) {
			t.Fatal("the relays did not finish")
		}
		if len(k.valid) < count {
			k.publish()
		}
		select {
		case held := <-k.requests:
			held.response <- k.forwardWithFault(held)
		case <-time.After(50 * time.Millisecond):
		}
	}
	k.finish()
	v := k.verify()
	t.Logf("%d relay kills, %d leader kills, %d broker kills: %+v", k.relayKills, k.leaderKills, k.brokerKills, v)
	return v
}

func (k *killTest) holdRequests(relay int) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		readBody(r)
		held := heldRequest{relay, r, make(chan *httptest.ResponseRecorder, 1)}
		for requests := k.requests; ; requests = nil {
			select {
			case requests <- held:
			case response := <-held.response:
				w.Header().Set("Content-Type", response.Header().Get("Content-Type"))
				w.WriteHeader(response.Code)
				_, _ = io.Copy(w, response.Body)
				return
			case <-r.Context().Done():
				return
			}
		}
	}
}

func (k *killTest) start(i int) {
	k.relays[i] = startRelay(k.t, k.program, k.broker, k.proxies[i].URL, "--batch-size=100")
}

func (k *killTest) killRelay(i int) {
	k.relays[i].Kill()
	k.relayKills++
	k.start(i)
}

func (k *killTest) publish() {
	var bodies, rolledBack []string
	for range 100 {
		id := strconv.Itoa(len(k.valid))
		k.valid, bodies = append(k.valid, id), append(bodies, jobMessage(id))
	}
	for range 10 {
		rolledBack = append(rolledBack, jobMessage("rolled back"))
	}
	formats := []string{`[%d]`, `{"payload":%d}`, `{"type":"echo","typo":%d}`, `{"type":"echo","priority":%d}`}
	invalid := fmt.Sprintf(formats[len(k.invalid)%len(formats)], len(k.valid))
	k.invalid = append(k.invalid, invalid)
	k.broker.publish(false, rolledBack...)
	k.broker.publish(true, append(bodies, invalid)...)
}

func (k *killTest) forwardWithFault(held heldRequest) *httptest.ResponseRecorder {
	response := httptest.NewRecorder()
	proxy := nodeProxy(k.cluster.Addrs()[rand.N(3)])
	forward := func() { proxy.ServeHTTP(response, held.request) }
	switch k.batches++; k.batches % 20 {
	case 2: // before the cluster receives the batch
		k.killRelay(held.relay)
	case 4, 16: // between the commit and the acknowledgment
		forward()
		k.killRelay(held.relay)
	case 6: // wherever the other relay happens to be
		k.killRelay(1 - held.relay)
		forward()
	case 8: // while the cluster commits the batch
		leader, done := k.cluster.leader(k.t), make(chan struct{})
		go func() { forward(); close(done) }()
		time.Sleep(rand.N(10 * time.Millisecond))
		k.cluster.nodes[leader].Kill()
		k.leaderKills++
		k.cluster.startNode(k.t, leader)
		<-done
	case 10: // before the relay acknowledges the batch, and only every third time, because a restart is slow
		forward()
		if k.broker.kill != nil && k.batches%60 == 30 {
			k.broker.kill()
			k.brokerKills++
		}
	default:
		forward()
	}
	return response
}

// finish delivers the messages that the relays still hold, which only happens with RabbitMQ.
func (k *killTest) finish() {
	for _, r := range k.relays {
		r.Kill()
	}
	if k.broker.args[0] != "rabbitmq" {
		return
	}
	ch := rabbitChannel(k.t)
	waitFor(k.t, "the broker to requeue the messages", func() bool {
		q, err := ch.QueueDeclarePassive(k.broker.name, true, false, false, false, nil)
		return err == nil && q.Consumers == 0
	})
	last := startRelay(k.t, os.Args[0], k.broker, strings.Join(k.cluster.Addrs(), ","))
	k.valid = append(k.valid, "last")
	k.broker.publish(true, jobMessage("last"))
	waitFor(k.t, "the last job", func() bool { return k.cluster.jobCounts(k.t)["last"] > 0 })
	interrupt(k.t, last)
}

func (k *killTest) verify() (v violations) {
	jobs, reasons := k.cluster.jobCounts(k.t), k.broker.rejected()
	for _, id := range k.valid {
		v.lost += max(1-jobs[id], 0)
		v.duplicated += max(jobs[id]-1, 0)
		delete(jobs, id)
	}
	for _, body := range k.invalid {
		if reasons[body] == "" {
			v.notSetAside++
		}
		delete(reasons, body)
	}
	v.unexpected, v.wronglySetAside = len(jobs), len(reasons)

	if k.broker.args[0] == "postgres" && !slices.Equal(k.cluster.submissionOrder(k.t), k.valid) {
		v.reordered++
	}
	return v
}
