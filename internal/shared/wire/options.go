package wire

import "time"

// MaxOptionsBytes limits Reject.Options, and the options of each task in Hello.Declarations.
const MaxOptionsBytes = 16 << 10

// MaxDeclarationsBytes limits Hello.Declarations.
const MaxDeclarationsBytes = 1 << 20

// DeclarationsResendInterval is how long a node relies on the leader to keep the declarations that it has sent.
const DeclarationsResendInterval = 2 * time.Second

// OptionBits maps the JSON name of each option that an agent can supply in Reject.Options to its bit in
// Dispatch.Unset. A declaration can have these options, and "delay". Do not modify it.
var OptionBits = map[string]uint32{
	"queue":             1,
	"priority":          2,
	"max_attempts":      4,
	"retry":             8,
	"timeout":           16,
	"lease":             32,
	"tags":              64,
	"concurrency":       128,
	"rate":              256,
	"fairness_key":      512,
	"fairness_key_from": 512,
	"requires":          1024,
	"placement":         2048,
	"on_failure":        4096,
	"retention":         8192,
	"secrets":           16384,
	"metadata":          32768,
	"expires_in":        65536,
	"ordering_key":      131072,
	"ordering_key_from": 131072,
	"unique":            262144,
	"debounce":          524288,
	"collect":           1048576,
	"resources":         4194304,
}
