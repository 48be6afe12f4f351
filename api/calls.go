package api

import (
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api/job"
)

// CallAnswer is one agent's response to a call.
type CallAnswer struct {
	Agent       string       `json:"agent"`
	Outcome     string       `json:"outcome" doc:"completed, failed, timed_out or cancelled."`
	Result      job.JSON     `json:"result,omitempty" doc:"What the handler returned."`
	ResultBytes []byte       `json:"result_bytes,omitempty" doc:"What the handler returned, in base64."`
	Error       *job.Failure `json:"error,omitempty" doc:"Why it has not completed."`
	TookMS      int64        `json:"took_ms" doc:"How long it took, in milliseconds."`
}

// CallEnd describes how a call ended.
type CallEnd struct {
	Reason             string   `json:"ended" doc:"answered: all have; enough: as many as were asked for; sentinel: one has said that value; timeout; stalled: nobody said anything for so long."`
	CalledAgentCount   int      `json:"asked" doc:"How many agents were asked."`
	UnresponsiveAgents []string `json:"silent,omitempty" doc:"Those that have not answered."`
}

// CallResult is the response to a call that is not streamed.
type CallResult struct {
	Answers []CallAnswer `json:"answers" doc:"In the order in which they came."`
	CallEnd
}

// CallPart is one event of a streamed call. Exactly one field other than Agent is set.
type CallPart struct {
	Agent     string        `json:"agent,omitempty"`
	Line      *job.LogLine  `json:"line,omitempty" doc:"What the handler logs."`
	Progress  *job.Progress `json:"progress,omitempty" doc:"How far it says it is."`
	Data      job.JSON      `json:"data,omitempty" doc:"A part of the answer."`
	DataBytes []byte        `json:"data_bytes,omitempty" doc:"A part of the answer, in base64."`
	Answer    *CallAnswer   `json:"answer,omitempty" doc:"The agent has answered; nothing more comes of it."`
	End       *CallEnd      `json:"end,omitempty" doc:"The last one."`
}

// MultiplexedCall is one line of the request stream of POST /v1/calls.
type MultiplexedCall struct {
	ID           uint64   `json:"id" doc:"Stands in the answer, too; a number from 1 on that no other open call of the request has."`
	Agent        string   `json:"agent" doc:"Who is to answer."`
	Type         string   `json:"type" doc:"The handler is the one for jobs of this type."`
	Payload      job.JSON `json:"payload,omitempty"`
	PayloadBytes []byte   `json:"payload_bytes,omitempty" doc:"A payload of raw bytes, in base64."`
	// Timeout is in milliseconds, unlike a time.Duration. Use [job.Minute] or [job.DurationOf].
	Timeout job.Duration `json:"timeout,omitempty" doc:"How long the handler has, 30s by default, at most 24h."`
	Hangup  bool         `json:"hangup,omitempty" doc:"Nobody waits for the call with this id any more. Besides the id nothing else is said then."`
}

// MultiplexedReply is one line of the response stream of POST /v1/calls.
type MultiplexedReply struct {
	ID uint64 `json:"id" doc:"That of the call; 0 with an error that ends the request."`
	CallAnswer
}

// EventName returns the name of the server-sent event that carries the part.
func (p *CallPart) EventName() string {
	switch {
	case p.Line != nil:
		return "line"
	case p.Progress != nil:
		return "progress"
	case p.Answer != nil:
		return "answer"
	case p.End != nil:
		return "end"
	}
	return "data"
}

// String returns the part as it appears in a text/plain stream.
func (p *CallPart) String() string {
	text := ""
	switch {
	case p.Line != nil:
		text = p.Line.Text
	case p.Progress != nil:
		text = strconv.FormatFloat(p.Progress.Percent, 'f', -1, 64) + " % " + p.Progress.Message
	case p.Answer != nil && p.Answer.Error != nil:
		text = p.Answer.Outcome + ": " + p.Answer.Error.Message
	case p.Answer != nil:
		text = string(p.Answer.Result) + string(p.Answer.ResultBytes)
	case p.End != nil && len(p.End.UnresponsiveAgents) > 0:
		return p.End.Reason + "; silent: " + strings.Join(p.End.UnresponsiveAgents, ", ")
	case p.End != nil:
		return p.End.Reason
	default:
		text = string(p.Data) + string(p.DataBytes)
	}
	return p.Agent + ": " + escapeNewlines(text)
}

// TimedOut reports whether the call ended because of its timeout or its stall timeout.
func (e *CallEnd) TimedOut() bool { return e.Reason == "timeout" || e.Reason == "stalled" }
