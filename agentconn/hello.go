package agentconn

import (
	"fmt"
	"strings"
	"unicode"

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
func validateHello(hello *wire.Hello) *closeReason {
	if hello.ProtocolVersion != wire.ProtocolVersion {
		return fatalViolation("protocol_version", fmt.Sprintf(
			"this node supports agent protocol version %d, not %d; use a compatible agent version",
			wire.ProtocolVersion, hello.ProtocolVersion))
	}

	if hello.Name == "" {
		hello.Name = hello.ID
	}
	if len(hello.Queues) == 0 {
		hello.Queues = []string{job.DefaultQueue}
	}
	if len(strings.Join(hello.TrustedCAs, " ")) > maxTrustedCABytes {
		hello.TrustedCAs = nil // only a health check uses the list, so do not reject the agent
	}

	if problem := describeHelloError(hello); problem != "" {
		return fatalViolation("invalid_hello", "hello."+problem)
	}
	return nil
}

// describeHelloError describes the first problem in a hello, starting with the field's name. It
// returns "" if the hello is valid.
func describeHelloError(hello *wire.Hello) string {
	if problem := job.ValidateName(hello.ID); problem != "" {
		return "id " + problem
	}
	if problem := job.ValidateName(hello.Name); problem != "" {
		return "name " + problem
	}
	if problem := job.ValidateName(hello.Group); hello.Group != "" && problem != "" {
		return "group " + problem
	}

	if hello.Slots < 1 || hello.Slots > job.MaxSlots {
		return fmt.Sprintf("slots is %d; it must be between 1 and %d", hello.Slots, job.MaxSlots)
	}
	if problems := validate.Labels("labels", job.LabelsOf(hello.Labels)); len(problems) > 0 {
		return problems[0].Pointer + " " + problems[0].Detail
	}
	if problem := job.ResourcesOf(hello.Resources).Validate(); problem != "" {
		return "resources " + problem
	}
	if problem := describeCapabilitiesError(hello.Capabilities); problem != "" {
		return problem
	}
	if problem := sanitizeHandlerStatuses(hello.Handlers); problem != "" {
		return problem
	}

	if n := len(hello.Queues); n > maxQueuesPerAgent {
		return fmt.Sprintf("queues has %d entries; the limit is %d", n, maxQueuesPerAgent)
	}
	for i, queue := range hello.Queues {
		if problem := job.ValidateName(queue); problem != "" {
			return fmt.Sprintf("queues[%d] %s", i, problem)
		}
	}

	if n := helloIdentityBytes(hello); n > maxHelloIdentityBytes {
		return fmt.Sprintf("id, name, group, labels, capabilities and queues total %d bytes; the limit is %d; "+
			"use fewer or shorter values", n, maxHelloIdentityBytes)
	}
	if !isValidVersion(hello.AgentVersion) || !isValidVersion(hello.SDKVersion) || !isValidVersion(hello.System) {
		return fmt.Sprintf("version, sdk and system must be at most %d printable bytes", job.MaxVersionBytes)
	}
	if !isValidVersion(hello.Process) {
		return fmt.Sprintf("process must be at most %d printable bytes", job.MaxVersionBytes)
	}
	if !isValidVersion(hello.ClusterID) {
		return fmt.Sprintf("cluster must be at most %d printable bytes", job.MaxVersionBytes)
	}

	if !areValidAttempts(hello.AssignedAttempts) || !areValidAttempts(hello.UnackedResults) {
		return "assigned and hello.outbox must include a job ID and a fencing token in each entry"
	}
	return ""
}

func describeCapabilitiesError(capabilities []job.Capability) string {
	if n := len(capabilities); n > maxCapabilities {
		return fmt.Sprintf("capabilities has %d entries; the limit is %d", n, maxCapabilities)
	}
	for i, c := range capabilities {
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
	return ""
}

// helloIdentityBytes returns the total size of the strings that describe the agent.
func helloIdentityBytes(hello *wire.Hello) int {
	size := len(hello.ID) + len(hello.Name) + len(hello.Group)
	for k, v := range hello.Labels {
		size += len(k) + len(v)
	}
	for _, c := range hello.Capabilities {
		size += len(c.Type) + len(c.Version)
	}
	for _, q := range hello.Queues {
		size += len(q)
	}
	return size
}

func isValidVersion(s string) bool {
	isUnprintable := func(r rune) bool { return r == unicode.ReplacementChar || !unicode.IsPrint(r) }
	return len(s) <= job.MaxVersionBytes && !strings.ContainsFunc(s, isUnprintable)
}

func areValidAttempts(attempts []wire.AssignedAttempt) bool {
	for _, attempt := range attempts {
		if !isValidAttempt(attempt.Job, attempt.Fence) {
			return false
		}
	}
	return true
}

func isValidAttempt(id job.ID, fence job.Fence) bool { return id > 0 && fence > 0 }
