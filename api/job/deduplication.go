package job

//go:generate go run ../../internal/msgpgen deduplication.go

//msgp:replace Duration with:int64
//msgp:replace StateSet with:uint16
//msgp:replace JSON with:[]byte

// Submissions meet when one of them has made a job that is unique, debounced or collecting,
// and another comes with the same key: it makes no job of its own then. A submission has at
// most one of Unique, Debounce and Collect. Those of different types, or in different
// namespaces, never meet.

// Unique keeps a job from being there twice. The zero value is for the same payload, as long
// as the job has not ended.
type Unique struct {
	// By names the parts by which two jobs are the same, besides the type: "payload",
	// "queue", "tags", JSON pointers into the payload, and "type" for nothing else. Empty
	// means the payload.
	By []string `json:"by,omitempty" msg:"b,omitempty"`
	// States are those in which the job is in the way of others; none means until it has
	// ended.
	States StateSet `json:"states,omitempty" msg:"s,omitempty"`
	// Period is how long it is in the way, counted from its submission and whatever becomes
	// of it. Zero means that the states say it.
	Period     Duration   `json:"period,omitempty" msg:"p,omitempty"`
	OnConflict OnConflict `json:"on_conflict" msg:"c,omitempty"`
	// Digest stands for the parts. The node that takes the submission computes it, so that
	// the state machine only compares.
	Digest string `json:"-" msg:"d"`
}

// OnConflict says what becomes of a submission when a job is in its way.
type OnConflict uint8

// What becomes of it. The numbers are stored and never change.
const (
	// ConflictReturn answers with the job that is there.
	ConflictReturn OnConflict = iota
	// ConflictReject refuses the submission, and names the job.
	ConflictReject
	// ConflictReplace gives the job what the submission says, while it waits. Behind one
	// that an agent has the submission becomes a job that waits for its end.
	ConflictReplace
)

// Debounce delays a job until nothing has been submitted with its key for a while. The last
// submission is the one that runs.
type Debounce struct {
	Key string `json:"key,omitempty" msg:"k,omitempty"`
	// Wait is how long it must be quiet.
	Wait Duration `json:"wait" msg:"w"`
	// MaxWait bounds how long the first submission is put off by later ones; zero means that
	// nothing does.
	MaxWait Duration `json:"max_wait,omitempty" msg:"m,omitempty"`
}

// Collect makes one job of many submissions with the same key and queue. Its payload is the
// list of theirs, and everything else is that of the first.
type Collect struct {
	Key string `json:"key,omitempty" msg:"k,omitempty"`
	// Max is how many submissions make the job ready at once.
	Max int `json:"max" msg:"m"`
	// Wait is how long the first one waits for others.
	Wait Duration `json:"wait" msg:"w"`
}

// Collected are the payloads that a job has gathered so far. They are its payload once it
// no longer waits for more.
type Collected struct {
	// Payloads are in the order in which they were recorded. Versions of a row share the
	// array: only the newest one grows.
	Payloads []JSON `json:"payloads" msg:"p"`
	// Bytes is how long they are as a list.
	Bytes int `json:"-" msg:"b"`
}

// DedupOutcome says how a submission became a part of a job that was there. Zero is a job of its
// own, or the one of its idempotency key.
type DedupOutcome uint8

// The ways. The numbers are stored and never change.
const (
	// DedupReturned changed nothing: the job is unique.
	DedupReturned DedupOutcome = iota + 1
	// DedupReplaced gave the job what the submission says.
	DedupReplaced
	// DedupDebounced did that, and put the job off.
	DedupDebounced
	// DedupCollected added its payload to those of the job.
	DedupCollected
)

// Bounds of Collect, and its default.
const (
	MaxCollectedPayloads     = 1000
	DefaultCollectedPayloads = 100
)

var (
	conflictNames     = [...]string{"return", "reject", "replace"}
	dedupOutcomeNames = [...]string{"", "returned", "replaced", "debounced", "collected"}
)

// String returns the word used in API, CLI and docs.
func (c OnConflict) String() string { return enumName(conflictNames[:], c) }

// MarshalText implements encoding.TextMarshaler.
func (c OnConflict) MarshalText() ([]byte, error) { return []byte(c.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (c *OnConflict) UnmarshalText(text []byte) error {
	return parseEnum(conflictNames[:], "what to do on a conflict", text, c)
}

// String returns the word used in API, CLI and docs.
func (o DedupOutcome) String() string { return enumName(dedupOutcomeNames[:], o) }

// MarshalText implements encoding.TextMarshaler.
func (o DedupOutcome) MarshalText() ([]byte, error) { return []byte(o.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (o *DedupOutcome) UnmarshalText(text []byte) error {
	return parseEnum(dedupOutcomeNames[:], "a way to join a job", text, o)
}

// unfinishedStates are the states of a job that has not ended.
const unfinishedStates StateSet = 1<<Scheduled | 1<<Pending | 1<<Dispatched | 1<<Running

// BlocksDuplicatesIn reports whether a job in state s is in the way of others, with a Period of zero.
func (u *Unique) BlocksDuplicatesIn(s State) bool {
	if u.States == 0 {
		return unfinishedStates.Has(s)
	}
	return u.States.Has(s)
}

// Deduplicates reports whether a submission may become a part of a job that is there.
func (s *Spec) Deduplicates() bool { return s.Unique != nil || s.Debounce != nil || s.Collect != nil }

// WaitsBeforeDispatch reports whether the job can't be dispatched with its submission, whatever its time.
func (s *Spec) WaitsBeforeDispatch() bool {
	return s.Debounce != nil || s.Collect != nil || s.DependsOn != nil
}

// MaxUniqueByFields bounds Unique.By, and MaxJSONPointerBytes each of its JSON pointers, in bytes.
const (
	MaxUniqueByFields   = 16
	MaxJSONPointerBytes = 256
)
