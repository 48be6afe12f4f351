# golangci-lint v2. Run it with `make lint`.
version: "2"

run:
  timeout: 60m
  concurrency: 2
  build-tags: [long]
  modules-download-mode: readonly

linters:
  default: none
  enable:
    - containedctx
    - depguard
    - errcheck
    - errorlint
    - exhaustive
    - forbidigo
    - gochecknoinits
    - godot
    - govet
    - ineffassign
    - modernize
    - nilerr
    - noctx
    - promlinter
    - rowserrcheck
    - sloglint
    - sqlclosecheck
    - staticcheck
    - unparam
    - unused
    - usetesting

  settings:
    depguard:
      rules:
        # The state machine's apply code must be a pure function of the state and the log entry.
        # This rule restricts the imports of that code. Package internal/testing/layering also checks the
        # code's statements and the packages that it calls.
        apply:
          list-mode: lax
          files:
            - "**/fsm/internal/apply/**"
            - "!$test"
          allow:
            - github.com/orrery-io/orrery/internal/auth/access # pure permission checks
            - github.com/orrery-io/orrery/internal/fact
            - github.com/orrery-io/orrery/internal/gate
            - github.com/orrery-io/orrery/internal/model
            - github.com/orrery-io/orrery/internal/shared/jobcodec
            - github.com/orrery-io/orrery/internal/shared/jsonscan # pure functions
            - github.com/orrery-io/orrery/internal/shared/textutil # pure string functions
            - github.com/orrery-io/orrery/internal/shared/tokenid
            - github.com/orrery-io/orrery/internal/shared/validate
          deny:
            - pkg: math/rand
              desc: apply must be deterministic; generate random values on the leader and put them in the command
            - pkg: crypto/rand
              desc: apply must be deterministic; generate random values on the leader and put them in the command
            - pkg: hash/maphash
              desc: a maphash seed differs in every process
            - pkg: os
              desc: apply must not use the environment, files or processes
            - pkg: net
              desc: apply must not use the network
            - pkg: log
              desc: apply must not log; return an error for the caller to log
            - pkg: runtime
              desc: apply must not depend on the process that runs it
            - pkg: github.com/orrery-io/orrery/internal
              desc: apply must not log, record metrics or read configuration; do that in its callers
        sql:
          list-mode: lax
          files:
            - $all
            - "!$test"
            - "!**/fsm/**"
          deny:
            - pkg: database/sql
              desc: only fsm may use SQL; call one of its query methods
            - pkg: modernc.org/sqlite
              desc: only fsm may use SQL; call one of its query methods
        everywhere:
          list-mode: lax
          files:
            - $all
          deny:
            - pkg: io/ioutil
              desc: use io and os
            - pkg: github.com/pkg/errors
              desc: use errors and fmt.Errorf with %w

    errcheck:
      exclude-functions:
        - (net/http.ResponseWriter).Write
        - (*database/sql.Tx).Rollback
        - fmt.Fprint(io.Writer)
        - fmt.Fprintf(io.Writer)
        - fmt.Fprintln(io.Writer)

    exhaustive:
      default-signifies-exhaustive: true

    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^print(ln)?$
          msg: use slog or the command's output writer
        - pattern: ^yaml\.(Unmarshal|NewDecoder|Node\.Decode)$
          msg: read YAML with internal/text/yamldoc
        # These two rules apply only to fsm/internal/apply. An exclusion below turns them off for other
        # files.
        - pattern: ^time\.(Now|Since|Until|Sleep|After|AfterFunc|Tick|NewTimer|NewTicker|Local|LoadLocation)$
          pkg: ^time$
          msg: apply must not use the clock; pass the time in the command
        - pattern: ^context\.(WithTimeout|WithTimeoutCause|WithDeadline|WithDeadlineCause)$
          pkg: ^context$
          msg: apply must not use the clock; pass the time in the command

    modernize:
      disable: [embedlit] # a literal may name its embedded struct

    sloglint:
      static-msg: true
      key-naming-case: snake
      msg-style: lowercased

    staticcheck:
      # The defaults of the standalone staticcheck command.
      checks: [all, -QF*, -SA9003, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022, -ST1023]

    usetesting:
      context-background: true
      context-todo: true
      os-temp-dir: true

  exclusions:
    generated: lax
    presets:
      - std-error-handling
    paths:
      - _gen\.go$
      - _gen_test\.go$
    rules:
      - linters: [forbidigo]
        path: ^(internal/text/yamldoc/|deploy/.*_test\.go$)
        text: read YAML with internal/text/yamldoc
      # Span attributes use OpenTelemetry's dotted names.
      - linters: [sloglint]
        path: ^internal/telemetry/tracing/|/tracing\.go$
        text: snake_case
      # Reading the clock is forbidden only in the state machine.
      - path-except: ^fsm/internal/apply/
        linters: [forbidigo]
        text: apply must not use the clock
      - path: _test\.go$
        linters: [forbidigo]
        text: apply must not use the clock
      # Tests use loopback connections and may ignore errors during cleanup. Cleanup functions
      # cannot use t.Context, which is cancelled before they run.
      - path: _test\.go$
        linters: [errcheck, noctx, unparam, containedctx]
      - path: _test\.go$
        linters: [modernize]
        text: stringsbuilder

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
