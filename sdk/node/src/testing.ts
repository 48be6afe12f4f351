/**
 * Helpers for testing applications that use Orrery. They work with any test runner.
 *
 * @packageDocumentation
 */
export {};
