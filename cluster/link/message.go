package link

import "github.com/orrery-io/orrery/api/job"

//msgp:replace job.ErrorKind with:uint8

// messageKind says what a message is. A receiver passes over kinds that it doesn't know.
type messageKind uint8

// The kinds. The numbers are spoken between versions and never change.
const (
	// kindHeartbeat says that this side is there. It has nothing else.
	kindHeartbeat messageKind = iota + 1
	// kindRequest asks Method with Body; kindReply answers with Body or Err. kindCancel says
	// that the answer, or the rest of a stream, is of no interest any more.
	kindRequest
	kindReply
	kindCancel
	// kindOneWay delivers Body to Method, without a reply.
	kindOneWay
	// kindStreamOpen asks for a stream; kindStreamItem carries one piece of it, kindStreamEnd ends it, with Err
	// if it went wrong. kindStreamCredit says how many more bytes of items may be sent.
	kindStreamOpen
	kindStreamItem
	kindStreamEnd
	kindStreamCredit
)

// message is one thing that one node says to another.
type message struct {
	Kind messageKind `msg:"k"`
	// ID names the request or stream, on its connection. Who dials counts them.
	ID          uint64     `msg:"i,omitempty"`
	Method      string     `msg:"m,omitempty"`
	CreditBytes int64      `msg:"c,omitempty"`
	Err         *wireError `msg:"f,omitempty"`
	// Body refers to the frame that it came in.
	Body []byte `msg:"b,omitempty,zerocopy"`
}

// wireError is a job.Error on its way.
type wireError struct {
	Kind    job.ErrorKind `msg:"k"`
	Code    string        `msg:"c,omitempty"`
	Message string        `msg:"m,omitempty"`
	Hint    string        `msg:"h,omitempty"`
}

// size is what a message costs in a queue, in bytes, a little more than encoded.
func (m *message) size() int {
	n := len(m.Body) + len(m.Method) + messageOverheadBytes
	if m.Err != nil {
		n += len(m.Err.Code) + len(m.Err.Message) + len(m.Err.Hint)
	}
	return n
}

// messageOverheadBytes is what a message costs beside its body.
const messageOverheadBytes = 64
