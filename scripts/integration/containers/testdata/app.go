// This application runs as a web client or as a worker, with the SDK's default timeouts.
//
// The web client enqueues about one job per second through each address in ROUTES, and prints each outcome
// for ledger.jq. One job in 15 takes 20 seconds, which is longer than a lease and shorter than the drain timeout.
// The worker reports each attempt to ledger.mjs.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"net"
	"net/url"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

type payload struct {
	Key     string  `json:"key"`
	Seconds float64 `json:"seconds"`
}

type record struct {
	Key     string  `json:"key"`
	Start   float64 `json:"start"`
	End     float64 `json:"end"`
	Job     string  `json:"job,omitempty"`
	Code    string  `json:"code,omitempty"`
	Message string  `json:"message,omitempty"`
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	if os.Args[1] == "web" {
		for addr := range strings.FieldsSeq(os.Getenv("ROUTES")) {
			go enqueueForever(addr)
		}
		<-ctx.Done()
		return
	}
	a := must(agent.New(agent.Config{Queues: []string{"go"}, Slots: 32}))
	agent.Handle(a, "work", work)
	if err := a.Run(ctx); err != nil {
		log.Fatal(err)
	}
}

func work(ctx context.Context, j *agent.Job[payload]) (any, error) {
	ledger, err := net.Dial("tcp", "ledger:8443")
	if err != nil {
		return nil, err
	}
	defer ledger.Close()
	fmt.Fprintln(ledger, j.Args.Key)
	select {
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	case <-time.After(time.Duration(j.Args.Seconds * float64(time.Second))):
		_, err := fmt.Fprintln(ledger, "done")
		return nil, err
	}
}

func enqueueForever(addr string) {
	c := must(client.New(client.Config{Addr: addr, TokenFile: os.Getenv("ORRERY_TOKEN_FILE"), CAFile: os.Getenv("ORRERY_CA_FILE")}))
	for n := 0; ; n++ {
		p := payload{Key: fmt.Sprintf("go-%s-%d", must(url.Parse(addr)).Hostname(), n), Seconds: 0.2}
		if n%15 == 0 {
			p.Seconds = 20
		}
		r := record{Key: p.Key, Start: now()}
		j, err := c.Submit(context.Background(), api.Submission{Type: "work", Queue: "go", Payload: p})
		r.End = now()
		if err == nil {
			r.Job = j.ID.String()
		} else {
			r.Code = "other"
			r.Message = err.Error()
			if e, ok := errors.AsType[*client.Error](err); ok && e.Code != "" {
				r.Code = e.Code
			}
		}
		fmt.Printf("%s\n", must(json.Marshal(r)))
		time.Sleep(500*time.Millisecond + rand.N(time.Second))
	}
}

func now() float64 { return float64(time.Now().UnixMilli()) / 1000 }

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
