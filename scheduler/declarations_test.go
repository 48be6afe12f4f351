package scheduler

import (
	"strconv"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/scheduler/internal/census"
)

func TestOnlyIdleAgentsWaitForTheCensus(t *testing.T) {
	t.Parallel()
	d := newDeclarationState()
	a := &agent{program: census.Program{Digest: "new"}}
	var welcomes int
	welcome := func(*deferredEffects) { welcomes++ }

	d.afterCount(a, nil, welcome)
	if welcomes != 0 {
		t.Fatal("an idle agent was welcomed before its declarations were counted")
	}

	a.attempts = []*attempt{new(attempt)}
	d.afterCount(a, nil, welcome)
	if welcomes != 1 {
		t.Fatal("an agent with an attempt waits for the census")
	}
}

func TestDeclarationsInMemoryAreLimitedByIdentity(t *testing.T) {
	t.Parallel()
	d := newDeclarationState()
	hello := &wire.Hello{Declarations: make([]byte, wire.MaxDeclarationsBytes)}
	isKept := func(identity, digest string) bool {
		d.keepDocument(&wire.Envelope{Identity: identity, DeclarationsDigest: digest, OpenSessionHello: hello}, 0)
		return len(d.documents[digest].Text) > 0
	}

	for i := range maxDocumentBytesPerIdentity / wire.MaxDeclarationsBytes {
		if !isKept("a", strconv.Itoa(i)) {
			t.Fatalf("document %d is within the limit, but was not kept", i)
		}
	}
	d.pruneDocuments(documentRetention)
	if isKept("a", "extra") {
		t.Error("a document beyond the limit was kept")
	}
	if !isKept("b", "extra") {
		t.Error("the limit of one identity applies to another")
	}

	d.pruneDocuments(2 * documentRetention)
	if !isKept("a", "later") {
		t.Error("deleted documents still count toward the limit")
	}
}

func TestUpgradeGraceEndsAfterTheFirstCensus(t *testing.T) {
	t.Parallel()
	const start, firstCensus, later = job.Time(1_000), job.Time(3_600_000), job.Time(7_200_000)
	d := newDeclarationState()
	d.documents["digest"] = new(declarationDocument)

	d.trackUpgrade(true, start)
	if d.upgradeGraceEnd != 0 {
		t.Errorf("a term without an upgrade has a grace period until %d", d.upgradeGraceEnd)
	}

	d.trackUpgrade(false, start)
	if d.upgradeGraceEnd <= later {
		t.Errorf("the grace period ends at %d, although no census has run", d.upgradeGraceEnd)
	}

	d.trackUpgrade(true, firstCensus)
	d.trackUpgrade(true, later)
	if want := firstCensus.Add(upgradeGrace); d.upgradeGraceEnd != want {
		t.Errorf("the grace period ends at %d, want %d", d.upgradeGraceEnd, want)
	}
}
