package agentconn

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/coder/websocket"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

const (
	transcriptDir   = "testdata/agent-protocol"
	protocolDocPath = "../docs/reference/agent-protocol.md"
)

// transcriptStep is one line of a transcript, including its continuation lines:
//
//	> frame        the agent sends the frame
//	< frame        the node sends the frame
//	-- event       the test triggers the event
//	= closed with  the node closes the connection with this status
//	# comment
type transcriptStep struct {
	lineNumber int
	linePrefix string
	text       string
}

func parseTranscript(t *testing.T, file string) []transcriptStep {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var all []transcriptStep
	for i, line := range strings.Split(strings.TrimRight(string(b), "\n"), "\n") {
		switch mark, text, _ := strings.Cut(line, " "); mark {
		case ">", "<", "--", "=":
			all = append(all, transcriptStep{i + 1, mark, text})
		case "#":
		case "":
			if len(all) > 0 {
				all[len(all)-1].text += " " + text
			}
		default:
			t.Fatalf("%s:%d: unknown line prefix %q", file, i+1, mark)
		}
	}
	return all
}

// transcriptReplay replays a transcript, acting as both the agent and the leader.
type transcriptReplay struct {
	*hubFixture
	agent               *fakeAgent
	openSessionEnvelope wire.Envelope
	hubSendsNext        bool           // the next frame comes from the hub, not from the leader
	leaderEndsSession   bool           // the next frame is the leader's CloseSessionError
	sentByAgent         []wire.Message // messages for the leader, excluding the hello
	receivedByLeader    []wire.Message
}

func TestProtocolTranscripts(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob(transcriptDir + "/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no transcripts found: %v", err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			forEachFormat(t, func(t *testing.T, f wire.Format) {
				r := &transcriptReplay{hubFixture: newHubFixture(t)}
				r.agent = r.dial(t, f)
				for _, s := range parseTranscript(t, file) {
					if !r.runStep(t, s) {
						t.Fatalf("%s:%d", file, s.lineNumber)
					}
				}
				r.checkLeaderMessages(t)
			})
		})
	}
}

func (r *transcriptReplay) runStep(t *testing.T, s transcriptStep) bool {
	t.Helper()
	switch s.linePrefix {
	case ">":
		r.replayAgentFrame(t, parseFrame(t, s.text))
	case "<":
		r.replayAndCheckNodeFrame(t, parseFrame(t, s.text))
	case "=":
		want, err := strconv.Atoi(strings.TrimPrefix(s.text, "closed with "))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := r.agent.readFrame(t.Context()); websocket.CloseStatus(err) != websocket.StatusCode(want) {
			t.Errorf("got %v, want the close status in the transcript", err)
		}
	case "--":
		switch s.text {
		case "the leader changes":
			r.hub.ReannounceSessions(t.Context())
			r.openSessionEnvelope = r.leader.waitSessionUp(t)
		case "the node shuts down":
			r.stopHub()
			r.hubSendsNext = true
		case "the leader ends the session":
			r.leaderEndsSession = true
		default:
			t.Errorf("unknown transcript event %q", s.text)
		}
	}
	return !t.Failed()
}

// parseFrame parses a JSON frame, and fails the test if it has unknown fields.
func parseFrame(t *testing.T, text string) []wire.Message {
	t.Helper()
	d := json.NewDecoder(strings.NewReader(text))
	d.DisallowUnknownFields()
	var msgs []wire.Message
	if err := d.Decode(&msgs); err != nil {
		t.Fatal(err)
	}
	return msgs
}

func (r *transcriptReplay) replayAgentFrame(t *testing.T, msgs []wire.Message) {
	t.Helper()
	r.agent.send(t, msgs...)
	if h := msgs[0].Hello; h != nil {
		if h.ProtocolVersion != wire.ProtocolVersion {
			r.hubSendsNext = true
			return
		}
		r.openSessionEnvelope = r.leader.waitSessionUp(t)
		assertJSONEqual(t, "assigned", r.openSessionEnvelope.OpenSessionHello.AssignedAttempts, h.AssignedAttempts)
		assertJSONEqual(t, "outbox", r.openSessionEnvelope.OpenSessionHello.UnackedResults, h.UnackedResults)
		return
	}
	msgs = slices.DeleteFunc(msgs, func(m wire.Message) bool { return m.Kind().Route()&wire.ToLeader == 0 || isServedByNode(m.Step) })
	r.sentByAgent = append(r.sentByAgent, msgs...)
	waits := 0 // counts the log and progress messages, which the hub may hold back instead of forwarding immediately
	for _, m := range msgs {
		switch {
		case m.Log != nil, m.Progress != nil:
			waits++
		case m.Bye != nil:
			r.hubSendsNext = true
		}
	}
	if waits < len(msgs) {
		r.receivedByLeader = append(r.receivedByLeader, r.leader.nextEnvelope(t).Messages...)
	}
}

func (r *transcriptReplay) replayAndCheckNodeFrame(t *testing.T, want []wire.Message) {
	t.Helper()
	switch {
	case r.leaderEndsSession:
		r.hub.Deliver([]wire.Envelope{{Session: r.openSessionEnvelope.Session, CloseSessionError: want[0].Error}})
	case want[0].Error != nil && want[0].Error.IgnoredMessageKind != "": // the hub generates this error itself
	case !r.hubSendsNext:
		msgs := make([]wire.Message, len(want))
		for i, m := range want {
			if m.Welcome != nil { // clear the fields that the hub fills in
				w := *m.Welcome
				w.SessionID, w.NodeID, w.NodeURLs = "", "", nil
				m.Welcome = &w
			}
			msgs[i] = m
		}
		r.deliverToSession(r.openSessionEnvelope, msgs...)
	}
	got := r.agent.mustReadFrame(t)
	for i := range got {
		if w := got[i].Welcome; w != nil && w.SessionID == r.openSessionEnvelope.Session {
			w.SessionID = "SESSION"
			w.ResendOutput = false // the transcripts leave out the optional features that they do not use
		}
	}
	assertJSONEqual(t, "frame", got, want)
}

// checkLeaderMessages checks that the leader received every message, and that each attempt's log
// lines and progress arrived before its result.
func (r *transcriptReplay) checkLeaderMessages(t *testing.T) {
	t.Helper()
	r.sentByAgent, r.receivedByLeader = splitLogLines(r.sentByAgent), splitLogLines(r.receivedByLeader)
	for _, m := range r.sentByAgent {
		i := indexOfMessage(r.receivedByLeader, m)
		if i < 0 {
			t.Errorf("the leader did not receive %s", formatAsJSON(m))
			continue
		}
		if m.Log == nil && m.Progress == nil {
			continue
		}
		for j, x := range r.receivedByLeader {
			if x.Result != nil && jobIDOfMessage(m) == any(x.Result.Job) && j < i {
				t.Errorf("the result arrived before %s", formatAsJSON(m))
			}
		}
	}
	if len(r.receivedByLeader) != len(r.sentByAgent) {
		t.Errorf("leader received %d messages, want %d", len(r.receivedByLeader), len(r.sentByAgent))
	}
}

// splitLogLines splits log messages into one message per line, because the hub may batch lines
// differently.
func splitLogLines(msgs []wire.Message) (all []wire.Message) {
	for _, m := range msgs {
		if m.Log == nil {
			all = append(all, m)
			continue
		}
		for _, line := range m.Log.Lines {
			all = append(all, wire.Message{Log: &wire.Log{Job: m.Log.Job, Fence: m.Log.Fence, Lines: []wire.LogLine{line}}})
		}
	}
	return all
}

func jobIDOfMessage(m wire.Message) any {
	if m.Log != nil {
		return m.Log.Job
	}
	return m.Progress.Job
}

func indexOfMessage(all []wire.Message, m wire.Message) int {
	for i := range all {
		if formatAsJSON(all[i]) == formatAsJSON(m) {
			return i
		}
	}
	return -1
}

// TestProtocolDocMatchesTranscripts checks that the documentation quotes the tested transcripts
// exactly.
func TestProtocolDocMatchesTranscripts(t *testing.T) {
	t.Parallel()
	doc, err := os.ReadFile(protocolDocPath)
	if err != nil {
		t.Fatal(err)
	}
	quoted := map[string]string{}
	for _, m := range regexp.MustCompile("(?s)<!-- transcript: (\\S+) -->\n```text\n(.*?)```\n").FindAllSubmatch(doc, -1) {
		quoted[string(m[1])] = string(m[2])
	}
	files, _ := filepath.Glob(transcriptDir + "/*.txt")
	for _, file := range files {
		b, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		name := filepath.Base(file)
		if quoted[name] != string(b) {
			t.Errorf("%s does not quote %s exactly", protocolDocPath, name)
		}
		delete(quoted, name)
	}
	for name := range quoted {
		t.Errorf("%s quotes %s, which does not exist", protocolDocPath, name)
	}

	t.Run("shows_the_MessagePack_of_a_frame", func(t *testing.T) {
		m := regexp.MustCompile("(?s)```json\n(\\[.*?)\n```\n\n```text\n([0-9a-f \n]+)```\n").FindSubmatch(doc)
		if m == nil {
			t.Fatal("the documentation has no JSON frame followed by its MessagePack bytes")
		}
		b, err := hex.DecodeString(strings.Join(strings.Fields(string(m[2])), ""))
		if err != nil {
			t.Fatal(err)
		}
		want, err := wire.AppendFrame(nil, wire.Msgpack, parseFrame(t, string(m[1])))
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(b, want) {
			t.Errorf("the documented MessagePack bytes are wrong, want % x", want)
		}
	})

	t.Run("names_every_error_code", func(t *testing.T) {
		for _, code := range errorCodesInSource(t) {
			if !bytes.Contains(doc, fmt.Appendf(nil, "`%s`", code)) {
				t.Errorf("%s does not mention error code %s", protocolDocPath, code)
			}
		}
	})
}

// errorCodesInSource scans this package's source files and returns the error codes that the package
// sends to agents.
func errorCodesInSource(t *testing.T) []string {
	t.Helper()
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		b, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile(`(?:Violation\(|\tCode: +|(?:http|websocket)\.Status\w+, |return )"([a-z]+(?:_[a-z]+)*)",`).FindAllSubmatch(b, -1) {
			all = append(all, string(m[1]))
		}
	}
	if len(all) < 10 {
		t.Fatalf("found only the error codes %q, want at least 10", all)
	}
	return all
}
