package command

var _ = registerSamples(&SetResourceOwner{ResourceKind: "schedule", Name: "nightly", Set: "default/main"})
