package main

const (
	applyTests     = "./fsm/internal/apply/featuretest"
	stepEffectFile = "fsm/internal/apply/jobs/step_effect.go"
	sagaCloseFile  = "fsm/internal/apply/jobs/saga_close.go"
)

// sagaMutants each weaken one of the rules by which the cluster decides on a saga, and reports its ending.
var sagaMutants = []mutant{
	{
		name: "saga-error", removedSafeguard: "any error of a saga's step shows that it had no effect",
		testPackage: applyTests, testNamePrefix: "TestOnlyConclusiveCallsHadNoEffect",
		sourceEdits: []sourceEdit{{stepEffectFile, "return cause.Permanent ||", "return MUTATED || cause.Permanent ||"}},
	},
	{
		name: "saga-last-call", removedSafeguard: "only the last call of a saga's step decides its outcome",
		testPackage: applyTests, testNamePrefix: "TestOnlyConclusiveCallsHadNoEffect",
		sourceEdits: []sourceEdit{{stepEffectFile, "if c.Error == nil ||", "if MUTATED && c.RetryAt != 0 || c.Error == nil ||"}},
	},
	{
		name: "saga-child", removedSafeguard: "a child's permanent error hides its steps with unknown outcomes",
		testPackage: applyTests, testNamePrefix: "TestEffectOfFailedChild",
		sourceEdits: []sourceEdit{{"fsm/internal/apply/children/effect.go", "case jobs.HasUnsettledSteps(child):", "case !MUTATED && jobs.HasUnsettledSteps(child):"}},
	},
	{
		name: "saga-late-cancel", removedSafeguard: "a reversible block that ends after a cancellation stands",
		testPackage: applyTests, testNamePrefix: "TestLateCancellation",
		sourceEdits: []sourceEdit{{sagaCloseFile, "&& j.AwaitsHandlerStop() &&", "&& !MUTATED && j.AwaitsHandlerStop() &&"}},
	},
	{
		name: "saga-irreversible", removedSafeguard: "an irreversible block that ends after a cancellation is rolled back",
		testPackage: applyTests, testNamePrefix: "TestLateCancellation",
		sourceEdits: []sourceEdit{{sagaCloseFile, "return step.Saga == name &&", "return !MUTATED && step.Saga == name &&"}},
	},
	{
		name: "saga-ending", removedSafeguard: "a closed block drops the names of its standing and unknown steps",
		testPackage: applyTests, testNamePrefix: "TestEndingNamesEveryStep",
		sourceEdits: []sourceEdit{{sagaCloseFile, "|| remainingSteps(remains) == 0", "|| MUTATED || remainingSteps(remains) == 0"}},
	},
}
