package wire

// MaxOptionsBytes limits Reject.Options.
const MaxOptionsBytes = 16 << 10

// OptionBits maps the JSON name of each option that an agent can supply in Reject.Options to its bit in
// Dispatch.Unset. Do not modify it.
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
}
