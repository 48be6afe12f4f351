package workload

import (
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"strconv"
)

// The sizes of a realistic job, which also has an idempotency key and reports progress once.
const (
	PayloadBytes = 200
	ResultBytes  = 1000
	LogLines     = 10
)

// KeyBytes is the length of an idempotency key.
const KeyBytes = 36

// Generator produces a sequence that depends only on its seed. It is not safe for concurrent use,
// but it is cheap enough to create for each job.
type Generator struct{ source rand.PCG }

// New returns a generator with the given seed.
func New(seed uint64) *Generator { return &Generator{source: *rand.NewPCG(seed, seed)} }

// Payload returns a new random payload of PayloadBytes. It is safe for concurrent use.
func Payload() []byte { return New(rand.Uint64()).JSON(PayloadBytes) }

// fillText fills b with random characters that need no escaping in JSON.
func (g *Generator) fillText(b []byte) {
	const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	// For speed, each random number yields eight characters: the low six bits of each of its bytes index the alphabet.
	for ; len(b) >= 8; b = b[8:] {
		n := g.source.Uint64()
		binary.LittleEndian.PutUint64(b, uint64(alphabet[n&63])|uint64(alphabet[n>>8&63])<<8|
			uint64(alphabet[n>>16&63])<<16|uint64(alphabet[n>>24&63])<<24|uint64(alphabet[n>>32&63])<<32|
			uint64(alphabet[n>>40&63])<<40|uint64(alphabet[n>>48&63])<<48|uint64(alphabet[n>>56&63])<<56)
	}
	for i := range b {
		b[i] = alphabet[g.source.Uint64()&63]
	}
}

// JSON returns a payload or result: a random JSON string of size bytes, including its quotes. The
// size must be at least 2.
func (g *Generator) JSON(size int) []byte {
	b := make([]byte, size)
	g.fillText(b)
	b[0] = '"'
	b[size-1] = '"'
	return b
}

// NumberedJSON is like JSON, but the string starts with number, padded with zeros to the given digits.
func (g *Generator) NumberedJSON(size, digits int, number int64) []byte {
	b := g.JSON(size)
	copy(b[1:], fmt.Sprintf("%0*d", digits, number))
	return b
}

// Number returns the number in a payload that NumberedJSON made.
func Number(payload []byte, digits int) (int64, error) {
	if len(payload) < digits+2 { // two for the quotes
		return 0, io.ErrUnexpectedEOF
	}
	return strconv.ParseInt(string(payload[1:1+digits]), 10, 64)
}

// Key returns a random UUID.
func (g *Generator) Key() string {
	b := g.appendHex(make([]byte, 0, KeyBytes), KeyBytes)
	b[8] = '-'
	b[13] = '-'
	b[18] = '-'
	b[23] = '-'

	b[14] = '4'             // the version
	b[19] = "89ab"[b[19]%4] // the variant
	return string(b)
}

func (g *Generator) appendHex(b []byte, digits int) []byte {
	var bits uint64
	for i := range digits {
		if i%16 == 0 { // one random number has enough bits for 16 digits
			bits = g.source.Uint64()
		}
		b = append(b, "0123456789abcdef"[bits&15])
		bits >>= 4
	}
	return b
}

// In a log template, # is a number below 1,000, $ is a number below 10 million, @ is 12 hexadecimal
// digits, and * is one of logNouns.
var logTemplates = []string{
	"GET https://api.example.com/v2/*/$ status=200 duration=#ms bytes=$",
	"loaded # rows from * for customer_id=$ in #ms (request @)",
	"uploaded s3://exports/*/@.json.gz size=$ etag=@",
	"cache miss for key *:$:@, reading from the primary database",
	"validated # of the * records, skipped # duplicates, batch_id=@",
	"upstream returned 429 for account $, retrying in #ms trace=@",
	"charged payment method pm_@ amount=#.00 currency=USD order=$",
	"sent notification to user_id=$ by email template=* message=@",
	"committed transaction $ on table *: # inserted, # updated in #ms",
	"rendered page # of the * report to /var/tmp/@.pdf ($ bytes)",
	"acquired lock */$ after waiting #ms, owner=worker-@ ttl=30s",
	"published event *.updated partition=# offset=$ event_id=@",
}

var logNouns = []string{"orders", "invoices", "customers", "shipments", "subscriptions", "products", "refunds", "accounts"}

// LogLine returns a line of about 80 bytes that resembles an application's log: one of a few
// messages, with random numbers and IDs.
func (g *Generator) LogLine() string {
	b := make([]byte, 0, 128)
	for _, c := range []byte(g.choose(logTemplates)) {
		switch c {
		case '#':
			b = strconv.AppendUint(b, g.source.Uint64()%1000, 10)
		case '$':
			b = strconv.AppendUint(b, g.source.Uint64()%10_000_000, 10)
		case '@':
			b = g.appendHex(b, 12)
		case '*':
			b = append(b, g.choose(logNouns)...)
		default:
			b = append(b, c)
		}
	}
	return string(b)
}

func (g *Generator) choose(list []string) string { return list[g.source.Uint64()%uint64(len(list))] }
