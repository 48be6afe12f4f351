package main

const (
	applyTests     = "./fsm/internal/apply/featuretest"
	serverTests    = "./server/featuretest"
	ancestorsFile  = "scheduler/admission/ancestors.go"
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
		name: "saga-dropped-attempts", removedSafeguard: "the limit on stored attempts hides a child's timeout",
		testPackage: applyTests, testNamePrefix: "TestEffectOfFailedChild",
		sourceEdits: []sourceEdit{{"fsm/internal/apply/children/effect.go", "if isStrict && len(", "if !MUTATED && isStrict && len("}},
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
	{
		name: "saga-settled-map", removedSafeguard: "the compensation of a settled map hides a child with an unknown outcome",
		testPackage: applyTests, testNamePrefix: "TestCompensationOfSettledMapHidesNoUnknownChild",
		sourceEdits: []sourceEdit{{"fsm/internal/apply/jobs/sagas.go", "if a.resultOmitsWork(", "if !MUTATED && a.resultOmitsWork("}},
	},
	{
		name: "saga-late-step", removedSafeguard: "a step that returns after its timeout fails the job's attempt instead of its own",
		testPackage: "./sdk/go/agent", testNamePrefix: "TestTimeoutWaitsForTheFunction",
		sourceEdits: []sourceEdit{{
			"sdk/go/agent/step_function.go", "case errors.Is(err, ErrLeaseLost):",
			`case errors.Is(err, ErrLeaseLost), MUTATED && err != nil && toWireFailure(err).Kind == "timeout":`,
		}},
	},
	{
		name: "saga-compensation-key", removedSafeguard: "a compensation runs without its ordering key",
		testPackage: serverTests, testNamePrefix: "TestChildAndCompensationWaitForTheirKey",
		sourceEdits: []sourceEdit{{ancestorsFile, "case slices.Contains(", "case MUTATED && route == Compensation, slices.Contains("}},
	},
	{
		name: "saga-child-key", removedSafeguard: "an awaited child runs without its ordering key",
		testPackage: serverTests, testNamePrefix: "TestChildAndCompensationWaitForTheirKey",
		sourceEdits: []sourceEdit{{
			ancestorsFile, `case spec.OrderingKey != "" && route`,
			"case MUTATED && route == AwaitedChild:\nspec.OrderingKey = \"\"\ncase spec.OrderingKey != \"\" && route",
		}},
	},
	{
		name: "saga-ancestor-key", removedSafeguard: "a child rolls back without the ordering key that its ancestor has passed on",
		testPackage: applyTests, testNamePrefix: "TestRollbackOfChildWaitsForKeyOfFinishedAncestor",
		sourceEdits: []sourceEdit{{"fsm/internal/apply/store/ancestor_keys.go", "if holder != nil {", "if MUTATED || holder != nil {"}},
	},
}
