package main

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/textfile"
)

const (
	// maxMessageBytes fits the largest payload in base64, along with the job's options.
	maxMessageBytes = 2 * job.MaxPayloadBytes
	maxReasonBytes  = 2000
	// reasonField is the field or header that explains why a message was set aside.
	reasonField = "orrery-error"
	// originField is the field or header that holds a rejected message's original position.
	originField = "orrery-origin"
	// copyOfField is the field or header that identifies the original of a rejected message's copy.
	// A position is not enough, because it repeats in a recreated stream or topic.
	copyOfField = "orrery-copy-of"
)

// allowSurrogates accepts escaped unpaired surrogates such as "\ud83d", as the cluster does.
// JavaScript produces them when it truncates a string in the middle of an emoji.
var allowSurrogates = jsontext.AllowInvalidUTF8(true)

type outcome int

const (
	pending  outcome = iota // the job may or may not exist, so the message must be delivered again
	accepted                // the cluster has committed the job
	rejected                // the message is invalid or not permitted
)

// message is a row, stream entry, delivery or record.
type message struct {
	// id identifies the message within origin. It is empty if the producer did not set one.
	id string
	// origin identifies the source, independently of its network address.
	origin string
	// copyOf is the original's identity, if a relay set this message aside.
	copyOf string
	body   []byte
	// receipt holds the data that the source needs to settle the message.
	receipt any
	// blockedLanes is shared by the messages of a source that keeps their order, and is otherwise nil.
	blockedLanes blockedLanes

	job             []byte // the encoded submission
	lane            lane
	hasDependencies bool

	outcome outcome
	reason  string // why the message was rejected
}

// identity returns the value of copyOfField for a copy of m.
func (m *message) identity() string { return cmp.Or(m.copyOf, m.origin+" "+m.id) }

// reject marks m as invalid. It makes the reason safe to store in a text column or a header.
func (m *message) reject(reason string) {
	reason = strings.ReplaceAll(reason[:min(len(reason), maxReasonBytes)], "\x00", "")
	m.outcome = rejected
	m.reason = strings.ToValidUTF8(reason, "?")
}

func withOutcome(batch []*message, o outcome) []*message {
	return slices.DeleteFunc(slices.Clone(batch), func(m *message) bool { return m.outcome != o })
}

// format converts messages to submissions.
type format struct {
	jobType        string // if set, a message is a payload
	binary         bool
	allowMissingID bool
	allowMerging   bool
	keyScope       string
}

// encode returns m's submission, and sets m.lane and m.hasDependencies. It rejects only the messages that are
// unsafe to redeliver or would fail the whole request. The cluster validates the rest, including fields that
// are newer than the relay.
func (f format) encode(m *message) ([]byte, error) {
	fields, err := f.decode(m.body)
	if err != nil {
		return nil, err
	}
	m.lane = laneOf(fields)
	m.hasDependencies = isSet(fields["depends_on"])

	if option := mergingOption(fields); option != "" && !f.allowMerging {
		return nil, fmt.Errorf("the message sets %s, so a redelivery could take effect twice; "+
			"remove that option, or run the relay with --allow-merging to submit such messages at least once", option)
	}

	// The cluster does not accept an idempotency key together with debounce or collect.
	needsKey := !isSet(fields["idempotency_key"]) && !isSet(fields["debounce"]) && !isSet(fields["collect"])
	if needsKey {
		if m.id == "" && !f.allowMissingID {
			return nil, errors.New("the message has no message_id, so a redelivery would create a second job; " +
				"set message_id or idempotency_key, or run the relay with --allow-missing-id")
		}
		fields["idempotency_key"] = quote(f.key(m))
	}
	return json.Marshal(fields, jsontext.PreserveRawStrings(true), allowSurrogates)
}

// mergingOption returns the name of the option that can merge a submission into an existing job, or
// "" if there is none. The cluster records no idempotency key for a merged submission, so it cannot
// detect a redelivery. The relay cannot deduplicate by request ID instead, because a request ID
// expires after ten minutes and an outage can last longer.
func mergingOption(fields map[string]jsontext.Value) string {
	var unique struct {
		OnConflict string `json:"on_conflict"`
	}
	_ = json.Unmarshal(fields["unique"], &unique) // fails for "unique": true, which selects the defaults

	switch {
	case isSet(fields["debounce"]):
		return "debounce"
	case isSet(fields["collect"]):
		return "collect"
	case isSet(fields["unique"]) && unique.OnConflict != "reject":
		return "unique"
	}
	return ""
}

func isSet(v jsontext.Value) bool { return !slices.Contains([]string{"", "null", `""`}, string(v)) }

// decode returns the fields of the submission that a message stands for. With a job type, the whole
// message is the payload, either binary or JSON. Without one, the message is the submission itself.
func (f format) decode(body []byte) (map[string]jsontext.Value, error) {
	if len(body) > maxMessageBytes {
		return nil, fmt.Errorf("the message is larger than %d bytes; store large data elsewhere and send a reference", maxMessageBytes)
	}

	if f.binary {
		return map[string]jsontext.Value{
			"type":          quote(f.jobType),
			"payload_bytes": quote(base64.StdEncoding.EncodeToString(body)),
		}, nil
	}

	body = textfile.Decode(body)
	if !utf8.Valid(body) {
		return nil, errors.New("the message is not valid UTF-8; to relay binary payloads, use --type and --binary")
	}
	var value jsontext.Value
	if err := json.Unmarshal(body, &value, allowSurrogates); err != nil {
		return nil, fmt.Errorf("the message is not valid JSON: %w", err)
	}
	// A submission is an object around its payload, so it can be one level deeper than the payload.
	if job.JSON(value).Depth() > job.MaxJSONDepth+1 {
		return nil, fmt.Errorf("the message is nested too deeply; a payload can have up to %d levels", job.MaxJSONDepth)
	}

	if f.jobType != "" {
		return map[string]jsontext.Value{"type": quote(f.jobType), "payload": value}, nil
	}
	if !bytes.HasPrefix(value, []byte("{")) {
		return nil, errors.New(`the message must be a JSON object such as {"type":"echo"}; to relay bare payloads, use --type`)
	}
	var fields map[string]jsontext.Value
	err := json.Unmarshal(value, &fields, allowSurrogates)
	return fields, err
}

// key returns the idempotency key for m. The hash covers the body, so that two different messages
// with the same ID both get a job. Changing the formula would duplicate the messages that are in
// flight during an upgrade.
func (f format) key(m *message) string {
	if m.id == "" {
		return "relay-" + rand.Text() // protects only this relay's own retries
	}

	origin, id := m.origin, m.id
	if m.copyOf != "" {
		// A crash can set a message aside twice, so its copies share a key. No source has this origin,
		// so a forged copyOf can only match another copy with the same body.
		origin, id = "copy", m.copyOf
	}

	h := sha256.New()
	for _, part := range []string{f.keyScope, f.jobType, origin, id} {
		fmt.Fprintf(h, "%d:%s", len(part), part)
	}
	h.Write(m.body)
	return fmt.Sprintf("relay-%x", h.Sum(nil)[:20])
}

func quote(s string) jsontext.Value {
	quoted, _ := jsontext.AppendQuote(nil, s) // fails only for invalid UTF-8, which no caller passes
	return quoted
}
