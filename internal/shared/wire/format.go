package wire

import "strings"

// Format is the encoding of a frame.
type Format uint8

// The supported formats. The zero value is MessagePack.
const (
	Msgpack Format = 0
	JSON    Format = 1
)

// Subprotocols returns the supported WebSocket subprotocols, in order of preference.
func Subprotocols() []string { return []string{SubprotocolMsgpack, SubprotocolJSON} }

// FormatForSubprotocol returns the format for a WebSocket subprotocol, or false if the subprotocol
// is not supported. As in the handshake, the comparison ignores case.
func FormatForSubprotocol(subprotocol string) (Format, bool) {
	switch {
	case strings.EqualFold(subprotocol, SubprotocolMsgpack):
		return Msgpack, true
	case strings.EqualFold(subprotocol, SubprotocolJSON):
		return JSON, true
	default:
		return 0, false
	}
}

// Subprotocol returns the name of the format's WebSocket subprotocol.
func (f Format) Subprotocol() string {
	if f == JSON {
		return SubprotocolJSON
	}
	return SubprotocolMsgpack
}

// IsBinary reports whether the format uses binary WebSocket messages rather than text messages.
func (f Format) IsBinary() bool { return f != JSON }

// String returns "json" or "msgpack".
func (f Format) String() string {
	if f == JSON {
		return "json"
	}
	return "msgpack"
}
