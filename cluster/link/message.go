package link

import "github.com/orrery-io/orrery/api/job"

//msgp:replace job.ErrorKind with:uint8

// messageKind is the type of a message. A receiver ignores unknown kinds.
type messageKind uint8

// Message kinds. The numbers are part of the wire protocol and must never change.
const (
	// kindHeartbeat keeps the connection alive and has no other fields.
	kindHeartbeat messageKind = 1
	// kindRequest calls Method with Body, and kindReply returns Body or Err. kindCancel cancels a
	// request or a stream.
	kindRequest messageKind = 2
	kindReply   messageKind = 3
	kindCancel  messageKind = 4
	// kindOneWay delivers Body to Method, without a reply.
	kindOneWay messageKind = 5
	// These four kinds implement streams:
	//   - kindStreamOpen opens a stream.
	//   - kindStreamItem carries one item.
	//   - kindStreamEnd closes the stream. Err is set if the stream failed.
	//   - kindStreamCredit is sent by the reader. It lets the serving node send CreditBytes more
	//     bytes of items.
	kindStreamOpen   messageKind = 6
	kindStreamItem   messageKind = 7
	kindStreamEnd    messageKind = 8
	kindStreamCredit messageKind = 9
)

// message is the unit of the link protocol. A frame carries one or more messages.
type message struct {
	Kind messageKind `msg:"k"`
	// ID identifies a request or stream within its connection. The dialing node assigns it.
	ID          uint64     `msg:"i,omitempty"`
	Method      string     `msg:"m,omitempty"`
	CreditBytes int64      `msg:"c,omitempty"`
	Err         *wireError `msg:"f,omitempty"`
	// Body points into the buffer of the received frame; it is not a copy.
	Body []byte `msg:"b,omitempty,zerocopy"`
}

// wireError is the wire format of a job.Error.
type wireError struct {
	Kind    job.ErrorKind `msg:"k"`
	Code    string        `msg:"c,omitempty"`
	Message string        `msg:"m,omitempty"`
	Hint    string        `msg:"h,omitempty"`
	// HintParts is in the API's JSON format, which the receiver only passes on to its client.
	HintParts []byte `msg:"p,omitempty"`
}

// size returns the number of bytes that the message counts toward the send queue's limit. This is
// slightly more than the message's encoded size.
func (m *message) size() int {
	n := len(m.Body) + len(m.Method) + messageOverheadBytes
	if m.Err != nil {
		n += len(m.Err.Code) + len(m.Err.Message) + len(m.Err.Hint) + len(m.Err.HintParts)
	}
	return n
}

// messageOverheadBytes is the fixed size charged for each message in addition to its content.
const messageOverheadBytes = 64
