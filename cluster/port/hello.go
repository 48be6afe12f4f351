package port

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"
)

// maxHelloBytes limits the size of a hello, excluding its length prefix. maxHelloFieldBytes limits
// each string in it.
const (
	maxHelloBytes      = 2048
	maxHelloFieldBytes = 255
)

// hello is the first message that each side sends after the TLS handshake. The dialer sends its
// hello first. The message is encoded as JSON with a two-byte big-endian length prefix. Unknown
// fields are ignored.
type hello struct {
	NodeID    string `json:"node"`
	ClusterID string `json:"cluster,omitempty"`
	Version   string `json:"version,omitempty"`
	// NodeProtocolVersion is the sender's NodeProtocol.
	NodeProtocolVersion int `json:"protocol"`
	// Address is the sender's advertised cluster address.
	Address string `json:"address,omitempty"`
	// StartedUnixNano is when the sender opened its port, in Unix nanoseconds. It distinguishes two
	// processes that use the same node ID.
	StartedUnixNano int64 `json:"started,omitempty"`
	// WantNodeID is the node ID that the dialer expects to reach; empty means any node.
	WantNodeID string `json:"want,omitempty"`
	// MemberAtIndex is the result of the sender's Config.MemberAtIndex for the recipient.
	MemberAtIndex uint64 `json:"member_at,omitempty"`
	// RejectReason is set if the sender rejects the connection.
	RejectReason string `json:"refused,omitempty"`
}

// Values of hello.RejectReason.
const (
	rejectForeignCluster = "foreign_cluster"
	rejectWrongNode      = "wrong_node"
	rejectIncompatible   = "incompatible_version"
	rejectBusy           = "busy"
	rejectStopping       = "stopping"
)

var errMalformedHello = errors.New("malformed hello")

func writeHello(w io.Writer, h hello) error {
	body, err := json.Marshal(h)
	if err != nil {
		return err
	}
	if len(body) > maxHelloBytes {
		return fmt.Errorf("%w: %d bytes, at most %d are allowed", errMalformedHello, len(body), maxHelloBytes)
	}
	frame := binary.BigEndian.AppendUint16(nil, uint16(len(body))) //nolint:gosec // bounded above
	_, err = w.Write(append(frame, body...))
	return err
}

// readHello reads and validates a hello message. It does not read past the end of the message. It
// rejects a message that is longer than maxHelloBytes.
func readHello(r io.Reader) (hello, error) {
	var size [2]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return hello{}, err
	}
	n := binary.BigEndian.Uint16(size[:])
	if n > maxHelloBytes {
		return hello{}, fmt.Errorf("%w: %d bytes, at most %d are allowed", errMalformedHello, n, maxHelloBytes)
	}
	body := make([]byte, n)
	if _, err := io.ReadFull(r, body); err != nil {
		return hello{}, err
	}
	var h hello
	if err := json.Unmarshal(body, &h); err != nil {
		return hello{}, fmt.Errorf("%w: %w", errMalformedHello, err)
	}
	for _, s := range []string{h.NodeID, h.ClusterID, h.Version, h.Address, h.WantNodeID, h.RejectReason} {
		if len(s) > maxHelloFieldBytes || !utf8.ValidString(s) || strings.ContainsFunc(s, unicode.IsControl) {
			return hello{}, fmt.Errorf("%w: a field is too long or contains control characters", errMalformedHello)
		}
	}
	if h.NodeID == "" {
		return hello{}, fmt.Errorf("%w: missing node ID", errMalformedHello)
	}
	return h, nil
}
