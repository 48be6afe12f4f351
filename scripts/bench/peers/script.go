package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/internal/testing/processtest"
	"github.com/orrery-io/orrery/internal/workload"
)

var (
	orreryNode = system{
		name:       "orrery-node",
		title:      "Orrery",
		durability: synced,
		start:      withScript("node", "orrery-app.mjs", startOneNode),
	}
	orreryPython = system{
		name:       "orrery-python",
		title:      "Orrery",
		durability: synced,
		start:      withScript("python", "orrery_app.py", startOneNode),
	}
	bullMQ     = bullMQSystem("bullmq", "everysec")
	bullMQSync = bullMQSystem("bullmq-sync", "always")
	celery     = system{
		name:       "celery",
		title:      "Celery",
		durability: redisDurability["everysec"],
		start:      withScript("python", "celery_app.py", redisServer("everysec")),
	}
	celeryOrrery = system{
		name:       "celery-orrery",
		title:      "Celery on Orrery",
		durability: synced,
		start:      withScript("python", "celery_app.py", startOneNode),
	}
	celerySync = system{
		name:       "celery-sync",
		title:      "Redis as Celery's broker",
		durability: redisDurability["always"],
		start:      withScript("python", "celery_app.py", redisServer("always")),
	}
	restate = system{
		name:       "restate",
		title:      "Restate",
		durability: synced,
		start:      withScript("node", "restate-app.mjs", startRestate),
	}
	dbos = system{
		name:       "dbos",
		title:      "DBOS",
		durability: synced,
		start:      withScript("node", "dbos-app.mjs", startPostgres),
		note:       func(shape) (string, bool) { return "Runs in the caller's process, without a queue", true },
	}
)

func bullMQSystem(name, appendfsync string) system {
	return system{
		name:       name,
		title:      "BullMQ",
		durability: redisDurability[appendfsync],
		start:      withScript("node", "bullmq-app.mjs", redisServer(appendfsync)),
	}
}

// serverStarter starts a server and returns the address that its script needs.
type serverStarter func(context.Context, *environment) (string, error)

func redisServer(appendfsync string) serverStarter {
	return func(ctx context.Context, env *environment) (string, error) {
		return startRedis(ctx, env, appendfsync)
	}
}

func startOneNode(ctx context.Context, env *environment) (string, error) {
	urls, err := startOrrery(ctx, env, 1)
	return strings.Join(urls, ","), err
}

// startRestate returns the ports of the ingress, the admin API and the service, separated by
// commas. The script waits until the server is ready.
func startRestate(_ context.Context, env *environment) (string, error) {
	ports, err := processtest.FreePorts(4)
	if err != nil {
		return "", err
	}

	return strings.Join(ports[:3], ","), env.start(command{
		program: "restate-server",
		args: []string{
			"--no-logo", "--log-filter", "warn", "--listen-mode", "tcp",
			"--default-num-partitions", strconv.Itoa(runtime.NumCPU()),
			"--bind-ip", "127.0.0.1", "--advertised-host", "127.0.0.1", "--bind-port", ports[3],
		},
		env: []string{
			"RESTATE_DISABLE_TELEMETRY=true",
			"RESTATE_INGRESS__BIND_ADDRESS=127.0.0.1:" + ports[0], "RESTATE_ADMIN__BIND_ADDRESS=127.0.0.1:" + ports[1],
		},
	})
}

// script is an application in apps/, which runs once with the argument "work" and once with
// "produce". Handlers append their job's number to the file "executions". If the shape measures
// latency, they first append the number and the latency in nanoseconds to the file "latencies". The
// producer reads lines from descriptor 3: either the argument of Allow, or "count" or "submitted" to
// write the number of completed or submitted jobs to descriptor 4.
type script struct {
	env                     *environment
	interpreter, file, addr string
	commands, replies       *os.File
}

func withScript(interpreter, file string, start serverStarter) func(context.Context, *environment) (application, error) {
	return func(ctx context.Context, env *environment) (application, error) {
		addr, err := start(ctx, env)
		if err != nil {
			return nil, err
		}
		s := &script{env: env, interpreter: interpreter, file: filepath.Join(os.Getenv("PEERS_APPS"), file), addr: addr}
		return s, s.startProducer()
	}
}

func (s *script) executionsFile() string { return filepath.Join(s.env.dir, "executions") }

func (s *script) writeFiles() error {
	// The handlers cycle through 4 MB of log text, so that lines do not repeat within a compressed
	// block.
	lines := make([]string, 50_000*min(1, s.env.shape.LogLines)) // empty if the shape has no log lines
	random := workload.New(1)
	for i := range lines {
		lines[i] = random.LogLine()
	}

	config, err := json.Marshal(map[string]any{
		"shape":    s.env.shape,
		"addr":     s.addr,
		"slots":    slots,
		"poolSize": s.env.postgresPoolSize(),
		"logLines": lines,
	})
	if err != nil {
		return err
	}
	return errors.Join(
		os.WriteFile(filepath.Join(s.env.dir, "config.json"), config, 0o600),
		os.WriteFile(s.executionsFile(), nil, 0o600),
	)
}

func (s *script) startProducer() (err error) {
	if err := s.writeFiles(); err != nil {
		return err
	}

	var commands, replies *os.File
	commands, s.commands, err = os.Pipe()
	if err != nil {
		return err
	}
	defer commands.Close()

	s.replies, replies, err = os.Pipe()
	if err != nil {
		return err
	}
	defer replies.Close()

	return s.env.start(command{
		program:  s.interpreter,
		args:     []string{s.file, "produce"},
		isClient: true,
		files:    []*os.File{commands, replies},
	})
}

func (s *script) Start(context.Context) (time.Duration, error) {
	// The longer warm-up allows for JIT compilation and for starting worker processes.
	return 1500 * time.Millisecond, s.env.start(command{
		program:  s.interpreter,
		args:     []string{s.file, "work"},
		isClient: true,
		isWorker: true,
	})
}

func (s *script) Allow(total int) error {
	_, err := fmt.Fprintln(s.commands, total)
	return err
}

func (s *script) Executed() (int, error) {
	info, err := os.Stat(s.executionsFile())
	if err != nil {
		return 0, err
	}
	return int(info.Size()) / (numberDigits + 1), nil // each line holds one number
}

func (s *script) Executions() (numbers []int, err error) {
	text, err := os.ReadFile(s.executionsFile())
	if err != nil {
		return nil, err
	}

	for word := range strings.FieldsSeq(string(text)) {
		n, err := strconv.Atoi(word)
		if err != nil {
			return nil, err
		}
		numbers = append(numbers, n)
	}
	return numbers, nil
}

func (s *script) Latencies() (map[int]time.Duration, error) {
	text, err := os.ReadFile(filepath.Join(s.env.dir, "latencies"))
	if err != nil {
		return nil, err
	}

	latencies := map[int]time.Duration{}
	for line := range strings.Lines(string(text)) {
		var number int
		var latency time.Duration
		if _, err := fmt.Sscanf(line, "%d %d", &number, &latency); err != nil {
			return nil, fmt.Errorf("parse latency %q: %w", line, err)
		}
		latencies[number] = latency
	}
	return latencies, nil
}

func (s *script) Completed(context.Context) (int, error) { return s.query("count") }

// Submitted is supported only in Node.js.
func (s *script) Submitted() (int, error) { return s.query("submitted") }

func (s *script) query(counter string) (n int, err error) {
	if _, err := fmt.Fprintln(s.commands, counter); err != nil {
		return 0, err
	}
	if err := s.replies.SetReadDeadline(time.Now().Add(stallTimeout)); err != nil {
		return 0, err
	}
	_, err = fmt.Fscanln(s.replies, &n)
	return n, err
}
