package wire

// Kind identifies the type of a message. The zero value is an unknown kind.
type Kind uint8

// The message kinds, one for each field of Message.
const (
	KindHello         Kind = 1
	KindAck           Kind = 2
	KindReject        Kind = 3
	KindStart         Kind = 4
	KindProgress      Kind = 5
	KindLog           Kind = 6
	KindCheckpoint    Kind = 7
	KindChunk         Kind = 8
	KindReply         Kind = 9
	KindResult        Kind = 10
	KindHeartbeat     Kind = 11
	KindWelcome       Kind = 12
	KindDispatch      Kind = 13
	KindResultAck     Kind = 14
	KindLogAck        Kind = 15
	KindCheckpointAck Kind = 16
	KindCall          Kind = 17
	KindCredit        Kind = 18
	KindCancelCall    Kind = 19
	KindCancel        Kind = 20
	KindRecall        Kind = 21
	KindHeartbeatAck  Kind = 22
	KindNodes         Kind = 23
	KindError         Kind = 24
	KindAgentMessage  Kind = 25
	KindDrain         Kind = 26
	KindBye           Kind = 27
	KindTwin          Kind = 28
	KindTwinAck       Kind = 29
	KindStep          Kind = 30
	KindStepAck       Kind = 31

	KindStoreOutput    Kind = 32
	KindStoreOutputAck Kind = 33
)

// RouteMask is the set of destinations for a kind of message.
type RouteMask uint8

// The destinations of messages. All except ToAgent and BetweenNodes apply to messages that an agent sends.
const (
	// ToSession marks messages that the agent's node handles itself.
	ToSession RouteMask = 1 << iota
	// ToLeader marks messages that are forwarded to the leader's scheduler. They are forwarded in
	// order, with one exception: a heartbeat that lists no attempts may be forwarded after messages
	// that the agent sent later.
	ToLeader
	// ToCaller marks messages for the client that made a call, on any node.
	ToCaller
	// ToMessageSubscribers marks messages for the clients, on any node, that are listening for
	// messages from the agent.
	ToMessageSubscribers
	// ToAgent marks messages that a node sends to an agent.
	ToAgent
	// BetweenNodes marks messages that only an agent's node and the leader exchange.
	BetweenNodes
)

// kindTable holds the wire name and the route of each kind. All forwarding code looks up routes in
// this table. You can therefore add a kind with its own route without affecting the code that
// forwards job messages.
var kindTable = [...]struct {
	name  string
	route RouteMask
}{
	KindHello:         {"hello", ToSession},
	KindAck:           {"ack", ToLeader},
	KindReject:        {"reject", ToLeader},
	KindStart:         {"start", ToLeader},
	KindProgress:      {"progress", ToLeader},
	KindLog:           {"log", ToLeader},
	KindCheckpoint:    {"checkpoint", ToLeader},
	KindChunk:         {"chunk", ToCaller | ToAgent},
	KindReply:         {"reply", ToCaller},
	KindResult:        {"result", ToLeader},
	KindHeartbeat:     {"heartbeat", ToLeader},
	KindWelcome:       {"welcome", ToAgent},
	KindDispatch:      {"dispatch", ToAgent},
	KindResultAck:     {"result_ack", ToAgent},
	KindLogAck:        {"log_ack", ToAgent},
	KindCheckpointAck: {"checkpoint_ack", ToAgent},
	KindCall:          {"call", ToAgent},
	KindCredit:        {"credit", ToCaller | ToAgent},
	KindCancelCall:    {"cancel_call", ToAgent},
	KindCancel:        {"cancel", ToAgent},
	KindRecall:        {"recall", ToAgent},
	KindHeartbeatAck:  {"heartbeat_ack", ToAgent},
	KindNodes:         {"nodes", ToAgent},
	KindError:         {"error", ToAgent},
	KindAgentMessage:  {"agent_message", ToMessageSubscribers | ToAgent},
	KindDrain:         {"drain", ToLeader | ToAgent},
	KindBye:           {"bye", ToLeader | ToAgent},
	KindTwin:          {"twin", ToLeader | ToAgent},
	KindTwinAck:       {"twin_ack", ToLeader | ToAgent},
	KindStep:          {"step", ToLeader},
	KindStepAck:       {"step_ack", ToAgent},

	KindStoreOutput:    {"store_output", BetweenNodes},
	KindStoreOutputAck: {"store_output_ack", BetweenNodes},
}

// String returns the kind's name in a frame, such as "hello". It returns "" for the zero value.
func (k Kind) String() string { return kindTable[k].name }

// Route returns the destinations for messages of this kind. It returns 0 for the zero value.
func (k Kind) Route() RouteMask { return kindTable[k].route }

// Kind returns the message's kind.
func (m *Message) Kind() Kind {
	kind, _ := m.countKinds()
	return kind
}

// countKinds returns the kind of the first non-nil field, and the number of non-nil fields.
func (m *Message) countKinds() (first Kind, total int) {
	count := func(isSet bool, kind Kind) {
		if !isSet {
			return
		}
		if total == 0 {
			first = kind
		}
		total++
	}

	count(m.Hello != nil, KindHello)
	count(m.Ack != nil, KindAck)
	count(m.Reject != nil, KindReject)
	count(m.Start != nil, KindStart)
	count(m.Progress != nil, KindProgress)
	count(m.Log != nil, KindLog)
	count(m.Checkpoint != nil, KindCheckpoint)
	count(m.Chunk != nil, KindChunk)
	count(m.Reply != nil, KindReply)
	count(m.Result != nil, KindResult)
	count(m.Heartbeat != nil, KindHeartbeat)
	count(m.Welcome != nil, KindWelcome)
	count(m.Dispatch != nil, KindDispatch)
	count(m.ResultAck != nil, KindResultAck)
	count(m.LogAck != nil, KindLogAck)
	count(m.CheckpointAck != nil, KindCheckpointAck)
	count(m.Call != nil, KindCall)
	count(m.Credit != nil, KindCredit)
	count(m.CancelCall != nil, KindCancelCall)
	count(m.Cancel != nil, KindCancel)
	count(m.Recall != nil, KindRecall)
	count(m.HeartbeatAck != nil, KindHeartbeatAck)
	count(m.Nodes != nil, KindNodes)
	count(m.Error != nil, KindError)
	count(m.AgentMessage != nil, KindAgentMessage)
	count(m.Drain != nil, KindDrain)
	count(m.Bye != nil, KindBye)
	count(m.Twin != nil, KindTwin)
	count(m.TwinAck != nil, KindTwinAck)
	count(m.Step != nil, KindStep)
	count(m.StepAck != nil, KindStepAck)
	count(m.StoreOutput != nil, KindStoreOutput)
	count(m.StoreOutputAck != nil, KindStoreOutputAck)

	return first, total
}
