package record

import (
	"errors"
	"fmt"

	"github.com/orrery-io/orrery/internal/model"
	"github.com/tinylib/msgp/msgp"
)

// DocumentPtr is a pointer to a row that is stored as MessagePack.
type DocumentPtr[T any] interface {
	*T
	msgp.Marshaler
	msgp.Unmarshaler
	msgp.Sizer
}

// errNoSpec is returned for a stored job that has no spec.
var errNoSpec = errors.New("decode job: missing spec")

// DecodeDoc decodes a document whose checksum has been removed. The result does not share memory
// with doc. The document may be compressed.
func DecodeDoc[T any, P DocumentPtr[T]](doc []byte) (*T, error) {
	doc, err := DecompressDoc(doc)
	if err != nil {
		return nil, err
	}
	v := P(new(T))
	if _, err := v.UnmarshalMsg(doc); err != nil {
		return nil, fmt.Errorf("decode %T: %w", v, err)
	}
	if j, ok := any(v).(*model.Job); ok && j.Spec == nil { // other code assumes that Spec is never nil
		return nil, errNoSpec
	}
	return (*T)(v), nil
}

// ErrDamagedSegment is returned when a segment cannot be decompressed or decoded.
const ErrDamagedSegment = DamageError("a segment of completed jobs is damaged")
