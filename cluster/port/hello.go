package port

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
)

// maxHelloBytes limits the size of a hello, excluding its length prefix.
const maxHelloBytes = 2048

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

// Reasons to reject a connection, for hello.RejectReason and orrery_port_rejected_total.
const (
	rejectForeignCluster = "foreign_cluster"
	rejectWrongNode      = "wrong_node"
	rejectIncompatible   = "incompatible_version"
	rejectWrongKey       = "wrong_key"
	rejectEvicted        = "evicted"   // see handshakeLimiter
	rejectHandshake      = "handshake" // the handshake was malformed, timed out or was abandoned
	rejectStopping       = "stopping"
)

var errMalformedHello = errors.New("malformed hello")

func writeHello(w io.Writer, h hello) error {
	body, err := json.Marshal(h)
	if err != nil {
		return err
	}

	frame := binary.BigEndian.AppendUint16(nil, uint16(len(body)))
	_, err = w.Write(append(frame, body...))
	return err
}

// readHello reads the hello of the node with the given authenticated ID. It does not read past the
// end of the message.
func readHello(r io.Reader, node string) (h hello, _ error) {
	var size uint16
	if err := binary.Read(r, binary.BigEndian, &size); err != nil {
		return h, err
	}

	body := make([]byte, min(size, maxHelloBytes))
	if _, err := io.ReadFull(r, body); err != nil {
		return h, err
	}

	if size > maxHelloBytes || json.Unmarshal(body, &h) != nil || h.NodeID != node {
		return hello{}, errMalformedHello
	}
	return h, nil
}
