package agentconn

import (
	"fmt"
	"strings"
	"unicode"

	"github.com/coder/websocket"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/validate"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// Limits on the contents of a hello.
const (
	maxCapabilities   = 1000
	maxQueuesPerAgent = 100
	maxTrustedCABytes = 256
	// maxHelloIdentityBytes limits the total size of the strings that describe an agent. The limit
	// is needed because every node stores these strings.
	maxHelloIdentityBytes = 64 << 10
)

// validateHello fills in the defaults of a hello and validates it. It returns nil if the hello is
// valid, and otherwise the reason for closing the session.
func validateHello(h *wire.Hello) *closeReason {
	if h.ProtocolVersion != wire.ProtocolVersion {
		return protocolViolationReason("protocol_version", fmt.Sprintf("this node supports agent protocol version %d, not %d; use a compatible agent version", wire.ProtocolVersion, h.ProtocolVersion),
			websocket.StatusPolicyViolation, true)
	}
	if h.Name == "" {
		h.Name = h.ID
	}
	if len(h.Queues) == 0 {
		h.Queues = []string{job.DefaultQueue}
	}
	if len(strings.Join(h.TrustedCAs, " ")) > maxTrustedCABytes {
		h.TrustedCAs = nil // only a health check uses the list, so do not reject the agent
	}
	if problem := describeHelloError(h); problem != "" {
		return fatalViolation("invalid_hello", "hello."+problem)
	}
	return nil
}

// describeHelloError describes the first problem in a hello, starting with the field's name. It
// returns "" if the hello is valid.
func describeHelloError(h *wire.Hello) string {
	for _, n := range []struct{ field, value string }{{"id", h.ID}, {"name", h.Name}, {"group", h.Group}} {
		if n.field == "group" && n.value == "" {
			continue
		}
		if problem := job.ValidateName(n.value); problem != "" {
			return n.field + " " + problem
		}
	}
	if h.Slots < 1 || h.Slots > job.MaxSlots {
		return fmt.Sprintf("slots is %d; it must be between 1 and %d", h.Slots, job.MaxSlots)
	}
	if problem := validate.Labels("labels", job.LabelsOf(h.Labels)); len(problem) > 0 {
		return problem[0].Pointer + " " + problem[0].Detail
	}
	if n := len(h.Capabilities); n > maxCapabilities {
		return fmt.Sprintf("capabilities has %d entries; the limit is %d", n, maxCapabilities)
	}
	for i, c := range h.Capabilities {
		if problem := job.ValidateTypePattern(c.Type); problem != "" {
			return fmt.Sprintf("capabilities[%d].type %s", i, problem)
		}
		if !isValidVersion(c.Version) {
			return fmt.Sprintf("capabilities[%d].version must be at most %d printable bytes", i, job.MaxVersionBytes)
		}
		if c.Pin && (c.Version == "" || c.Version == job.Unpinned) {
			return fmt.Sprintf("capabilities[%d].pin requires a version other than %q", i, c.Version)
		}
	}
	if problem := sanitizeHandlerStatuses(h.Handlers); problem != "" {
		return problem
	}
	if n := len(h.Queues); n > maxQueuesPerAgent {
		return fmt.Sprintf("queues has %d entries; the limit is %d", n, maxQueuesPerAgent)
	}
	for i, q := range h.Queues {
		if problem := job.ValidateName(q); problem != "" {
			return fmt.Sprintf("queues[%d] %s", i, problem)
		}
	}
	if n := helloIdentityBytes(h); n > maxHelloIdentityBytes {
		return fmt.Sprintf("id, name, group, labels, capabilities and queues total %d bytes; the limit is %d; "+
			"use fewer or shorter values", n, maxHelloIdentityBytes)
	}
	if !isValidVersion(h.AgentVersion) || !isValidVersion(h.SDKVersion) || !isValidVersion(h.System) {
		return fmt.Sprintf("version, sdk and system must be at most %d printable bytes", job.MaxVersionBytes)
	}
	if !isValidVersion(h.Process) {
		return fmt.Sprintf("process must be at most %d printable bytes", job.MaxVersionBytes)
	}
	if !isValidVersion(h.ClusterID) {
		return fmt.Sprintf("cluster must be at most %d printable bytes", job.MaxVersionBytes)
	}
	if !areValidAttempts(h.AssignedAttempts) || !areValidAttempts(h.UnackedResults) {
		return "assigned and hello.outbox must include a job ID and a fencing token in each entry"
	}
	return ""
}

// helloIdentityBytes returns the total size of the strings that describe the agent.
func helloIdentityBytes(h *wire.Hello) int {
	n := len(h.ID) + len(h.Name) + len(h.Group)
	for k, v := range h.Labels {
		n += len(k) + len(v)
	}
	for _, c := range h.Capabilities {
		n += len(c.Type) + len(c.Version)
	}
	for _, q := range h.Queues {
		n += len(q)
	}
	return n
}

func isValidVersion(s string) bool {
	return len(s) <= job.MaxVersionBytes && strings.IndexFunc(s, func(r rune) bool {
		return r == unicode.ReplacementChar || !unicode.IsPrint(r)
	}) < 0
}

func areValidAttempts(list []wire.AssignedAttempt) bool {
	for _, h := range list {
		if !isValidAttempt(h.Job, h.Fence) {
			return false
		}
	}
	return true
}

func isValidAttempt(id job.ID, fence job.Fence) bool { return id > 0 && fence > 0 }
