package conformance

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/coder/websocket"

	"github.com/orrery-io/orrery/internal/wire"
)

// happening is what a "--" line of a script does. The error is a *Fault when the agent is to
// blame.
type happening func(ctx context.Context, s *stage, args []string) error

// happenings is the vocabulary of the "--" lines.
var happenings = []struct {
	text *regexp.Regexp
	do   happening
}{
	// The program is started; the script welcomes the agent.
	{sentence(`the agent starts(?: with (1 slot|one address|MessagePack))?`), startAgent},
	// The program is started and the agent welcomed, as at the beginning of most cases.
	{sentence(`the agent starts with 1 slot and is welcomed`), startWelcomed},
	// Numbers of what the node sends go on from here, as with a later leader.
	{sentence(`the numbers go on from (\d+)`), renumber},
	{sentence(`(\S+) pass(?:es)?`), pass},
	// A conformance.sleep to which the script gives no payload runs until this.
	{sentence(`job (\d+) may end`), openGate},

	// Nodes without a leader answer neither heartbeats nor hellos. When it is back they answer
	// hellos too that no step asks for.
	{sentence(`the leader is lost`), func(_ context.Context, s *stage, _ []string) error { s.leaderless = true; return nil }},
	{sentence(`the leader is back`), leaderBack},

	{sentence(`the connection breaks`), func(_ context.Context, s *stage, _ []string) error { return s.conn.ws.CloseNow() }},
	{sentence(`the node closes the connection with (\d+)`), closeWith},
	{sentence(`the agent closes the connection`), closedByAgent},
	{sentence(`the agent answers a ping`), ping},
	{sentence(`the agent connects to the other node`), otherNode},
	{sentence(`the agent does not connect again within (\S+)`), staysAway},

	// A node that is gone breaks each new connection; one that refuses answers with a status.
	{sentence(`the other node refuses agents with (\d+)`), refuseOther},
	{sentence(`all nodes are gone`), allGone},
	{sentence(`the node is gone and the other one there`), onlyOther},
	{sentence(`the nodes are there again`), presentAgain},
	{sentence(`the agent tries both nodes, with pauses that grow at random`), triesAgain},

	{sentence(`the process is stopped`), stopProcess},
	{sentence(`the process goes on`), continueProcess},
	{sentence(`the process is told to end`), terminate},
	{sentence(`the process ends well`), endsWell},
	{sentence(`the agent says goodbye`), saysGoodbye},
	// With or without an acknowledgement before.
	{sentence(`job (\d+) with fence (\d+) is handed back`), handsBack},
}

func sentence(text string) *regexp.Regexp { return regexp.MustCompile("^" + text + "$") }

func findEvent(text string) (happening, []string, error) {
	for _, h := range happenings {
		if m := h.text.FindStringSubmatch(text); m != nil {
			return h.do, m[1:], nil
		}
	}
	return nil, nil, fmt.Errorf("nobody knows how %q happens", text)
}

// defaultSlots are those of agents for which a script says nothing.
const defaultSlots = 4

func (s *stage) start(ctx context.Context, slots int, addrs string) error {
	s.rules = newRules(slots)
	s.rules.number = 1 << 40 // as in the first term of a leader
	var err error
	s.proc, err = startProcess(ctx, s.command, "ORRERY_ADDR="+addrs, "ORRERY_AGENT_ID="+s.id, "ORRERY_AGENT_SLOTS="+strconv.Itoa(slots))
	return err
}

// errSkipped ends a case that the agent need not pass.
type errSkipped string

func (e errSkipped) Error() string { return string(e) }

func startAgent(ctx context.Context, s *stage, args []string) error {
	both := s.nodes[0].addr + "," + s.nodes[1].addr
	switch args[0] {
	case "":
		return s.start(ctx, defaultSlots, both)
	case "1 slot":
		return s.start(ctx, 1, both)
	case "one address":
		return s.start(ctx, defaultSlots, s.nodes[0].addr)
	}
	for _, n := range s.nodes {
		n.msgpack.Store(true)
	}
	if err := s.start(ctx, defaultSlots, both); err != nil {
		return err
	}
	if err := s.await(ctx, startPatience, "a connection", func() (bool, error) { return len(s.conns) > 0, nil }); err != nil {
		return err
	}
	if s.conns[0].format != wire.Msgpack {
		return errSkipped("the agent does not offer MessagePack")
	}
	return nil
}

func startWelcomed(ctx context.Context, s *stage, _ []string) error {
	if err := s.start(ctx, 1, s.nodes[0].addr+","+s.nodes[1].addr); err != nil {
		return err
	}
	return s.connect(ctx)
}

// connect starts the agent, if it is not there, and welcomes it.
func (s *stage) connect(ctx context.Context) error {
	if s.proc == nil {
		if err := s.start(ctx, defaultSlots, s.nodes[0].addr+","+s.nodes[1].addr); err != nil {
			return err
		}
	}
	if err := s.expect(ctx, scripted{"hello", map[string]any{}}, startPatience); err != nil {
		return err
	}
	if err := s.send(ctx, []scripted{{"welcome", nil}}); err != nil {
		return err
	}
	return s.expect(ctx, scripted{"heartbeat", map[string]any{}}, s.patience)
}

func renumber(_ context.Context, s *stage, args []string) error {
	n, err := strconv.ParseUint(args[0], 10, 64)
	s.rules.number = n - 1
	return err
}

func pass(ctx context.Context, s *stage, args []string) error {
	d, err := time.ParseDuration(args[0])
	if err != nil {
		return err
	}
	_, err = s.run(ctx, d, nil)
	return err
}

func openGate(_ context.Context, s *stage, args []string) error {
	return os.WriteFile(filepath.Join(s.gates, args[0]), nil, 0o600)
}

func leaderBack(ctx context.Context, s *stage, _ []string) error {
	s.leaderless, s.welcoming = false, true
	if s.conn.closed || s.conn.welcomed {
		return nil
	}
	s.inbox = slices.DeleteFunc(s.inbox, func(m *message) bool { return m.wire.Hello != nil })
	return s.send(ctx, []scripted{{"welcome", nil}})
}

func closeWith(_ context.Context, s *stage, args []string) error {
	status, err := strconv.Atoi(args[0])
	if err != nil {
		return err
	}
	c := s.conn.ws
	go func() { _ = c.Close(websocket.StatusCode(status), "") }()
	return nil
}

func closedByAgent(ctx context.Context, s *stage, _ []string) error {
	c := s.conn
	return s.await(ctx, s.patience, "the agent to close the connection", func() (bool, error) { return c.closed, nil })
}

func ping(ctx context.Context, s *stage, _ []string) error {
	ctx, cancel := context.WithTimeout(ctx, s.patience)
	defer cancel()
	pong := make(chan error, 1)
	go func() { pong <- s.conn.ws.Ping(ctx) }()
	var err error
	ok, failed := s.run(ctx, s.patience, func() (bool, error) {
		select {
		case err = <-pong:
			return true, nil
		default:
			return false, nil
		}
	})
	if failed != nil {
		return failed
	}
	if !ok || err != nil {
		return fault("a pong", "none in %s", s.patience)
	}
	return nil
}

// otherNode waits for a connection to the node that the agent was not connected to.
func otherNode(ctx context.Context, s *stage, _ []string) error {
	last := s.conn
	return s.await(ctx, s.patience, "a connection to the other node", func() (bool, error) {
		newest := s.conns[len(s.conns)-1]
		if newest != last && newest.node == last.node {
			return false, fault("a connection to the other node first", "one to the same node")
		}
		return s.conn != last, nil
	})
}

func staysAway(ctx context.Context, s *stage, args []string) error {
	d, err := time.ParseDuration(args[0])
	if err != nil {
		return err
	}
	s.mayEnd = true
	last := s.conns[len(s.conns)-1]
	back, err := s.run(ctx, d, func() (bool, error) { return s.conns[len(s.conns)-1] != last, nil })
	if back && err == nil {
		return fault("no connection after an error that is fatal", "another one")
	}
	return err
}

func (s *stage) other() *node {
	if s.conn.node == s.nodes[0] {
		return s.nodes[1]
	}
	return s.nodes[0]
}

// presentAgain waits until the agent has found a node: its pause may have grown to ten seconds.
func presentAgain(ctx context.Context, s *stage, _ []string) error {
	for _, n := range s.nodes {
		n.absent.Store(false)
	}
	s.welcoming = true
	last := s.conn
	return s.await(ctx, 2*s.patience, "a connection", func() (bool, error) { return s.conn != last, nil })
}

func refuseOther(_ context.Context, s *stage, args []string) error {
	status, err := strconv.ParseInt(args[0], 10, 64)
	s.other().answers.Store(status)
	s.other().absent.Store(true)
	return err
}

func allGone(_ context.Context, s *stage, _ []string) error {
	s.refusals = nil
	for _, n := range s.nodes {
		n.answers.Store(0)
		n.absent.Store(true)
	}
	return s.conn.ws.CloseNow()
}

func onlyOther(_ context.Context, s *stage, _ []string) error {
	s.conn.node.absent.Store(true)
	return s.conn.ws.CloseNow()
}

// stopProcess stops the program. Its threads stop one after the other, a moment later.
func stopProcess(ctx context.Context, s *stage, _ []string) error {
	s.stopped = true
	if err := s.proc.all(syscall.SIGSTOP); err != nil {
		return err
	}
	_, err := s.run(ctx, 500*time.Millisecond, nil)
	return err
}

func continueProcess(_ context.Context, s *stage, _ []string) error {
	s.stopped = false
	s.rules.resumed = time.Now()
	return s.proc.all(syscall.SIGCONT)
}

func terminate(_ context.Context, s *stage, _ []string) error {
	s.mayEnd = true
	return s.proc.signal(syscall.SIGTERM)
}

func endsWell(ctx context.Context, s *stage, _ []string) error {
	ended := false
	err := s.await(ctx, s.patience, "the program to end", func() (bool, error) {
		select {
		case <-s.proc.ended:
			ended = true
		default:
		}
		return ended, nil
	})
	if err == nil && s.proc.err != nil {
		return fault("a program that ends with 0", "%s", s.proc.how())
	}
	return err
}

// saysGoodbye waits for a bye, right before which a heartbeat says that nothing is left.
func saysGoodbye(ctx context.Context, s *stage, _ []string) error {
	s.mayEnd = true
	var last *message
	return s.await(ctx, s.patience, "a bye", func() (bool, error) {
		for _, m := range s.inbox {
			switch {
			case m.wire.Heartbeat != nil:
				last = m
			case m.wire.Bye == nil:
			case last == nil || len(last.wire.Heartbeat.Held)+len(last.wire.Heartbeat.Outbox) > 0:
				return false, fault("a last heartbeat that lists nothing, right before the bye", "%v", last)
			default:
				return true, nil
			}
		}
		return false, nil
	})
}

func handsBack(ctx context.Context, s *stage, args []string) error {
	return s.await(ctx, s.patience, fmt.Sprintf("a reject of job %s", args[0]), func() (bool, error) {
		for _, m := range s.inbox {
			if m.wire.Reject != nil && fmt.Sprint(m.body["job"]) == args[0] && fmt.Sprint(m.body["fence"]) == args[1] {
				return true, nil
			}
		}
		return false, nil
	})
}
