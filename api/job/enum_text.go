package job

import "fmt"

var (
	backoffNames = [...]string{"exponential", "linear", "fixed", "list"}
	outcomeNames = [...]string{
		"", "completed", "failed", "timed_out", "lost", "revoked", "cancelled", "snoozed", "suspended", "replay", "not_ready",
	}
	errorActionNames = [...]string{"", "retry", "fail", "snooze"}
	unitNames        = [...]string{"duration", "size", "count"}
	agentStatusNames = [...]string{"", "ready", "draining", "disconnected", "lost", "left"}
	catchUpNames     = [...]string{"last", "none", "all"}
	overlapNames     = [...]string{"allow", "skip", "queue_one", "cancel_running"}
	tickActionNames  = [...]string{
		"", "fired", "caught_up", "missed", "skipped", "queued", "paused", "changed", "manual", "backfilled", "unknown",
	}
)

// String returns the strategy's name as used in the API and CLI.
func (b Backoff) String() string { return enumName(backoffNames[:], b) }

// MarshalText implements encoding.TextMarshaler.
func (b Backoff) MarshalText() ([]byte, error) { return []byte(b.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (b *Backoff) UnmarshalText(text []byte) error {
	return parseEnum(backoffNames[:], "a backoff strategy", text, b)
}

// String returns the outcome's name as used in the API and CLI.
func (o Outcome) String() string { return enumName(outcomeNames[:], o) }

// MarshalText implements encoding.TextMarshaler.
func (o Outcome) MarshalText() ([]byte, error) { return []byte(o.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (o *Outcome) UnmarshalText(text []byte) error {
	return parseEnum(outcomeNames[:], "an outcome", text, o)
}

// String returns the action's name as used in the API and CLI.
func (a ErrorAction) String() string { return enumName(errorActionNames[:], a) }

// MarshalText implements encoding.TextMarshaler.
func (a ErrorAction) MarshalText() ([]byte, error) { return []byte(a.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (a *ErrorAction) UnmarshalText(text []byte) error {
	return parseEnum(errorActionNames[:], "an error rule action", text, a)
}

// String returns the status's name as used in the API and CLI.
func (s AgentStatus) String() string { return enumName(agentStatusNames[:], s) }

// MarshalText implements encoding.TextMarshaler.
func (s AgentStatus) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *AgentStatus) UnmarshalText(text []byte) error {
	return parseEnum(agentStatusNames[:], "an agent status", text, s)
}

// String returns the policy's name as used in the API and CLI.
func (p CatchUpPolicy) String() string { return enumName(catchUpNames[:], p) }

// MarshalText implements encoding.TextMarshaler.
func (p CatchUpPolicy) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (p *CatchUpPolicy) UnmarshalText(text []byte) error {
	return parseEnum(catchUpNames[:], "a catch-up policy", text, p)
}

// String returns the policy's name as used in the API and CLI.
func (p OverlapPolicy) String() string { return enumName(overlapNames[:], p) }

// MarshalText implements encoding.TextMarshaler.
func (p OverlapPolicy) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (p *OverlapPolicy) UnmarshalText(text []byte) error {
	return parseEnum(overlapNames[:], "an overlap policy", text, p)
}

// String returns the action's name as used in the API and CLI.
func (a TickAction) String() string { return enumName(tickActionNames[:], a) }

// MarshalText implements encoding.TextMarshaler.
func (a TickAction) MarshalText() ([]byte, error) { return []byte(a.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (a *TickAction) UnmarshalText(text []byte) error {
	return parseEnum(tickActionNames[:], "a tick action", text, a)
}

func enumName[T ~uint8](names []string, v T) string {
	if int(v) < len(names) {
		return names[v]
	}
	return fmt.Sprintf("%T(%d)", v, uint8(v))
}
