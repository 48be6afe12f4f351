<?php

// Runs the jobs that an Orrery agent pushes to a PHP application. Copy this file into your project.

declare(strict_types=1);

namespace Orrery;

use RuntimeException;
use Throwable;

/** Fails the job without a retry. */
class PermanentJobException extends RuntimeException
{
}

/**
 * Serves the agent's request. $handlers maps each job type to a function that returns the job's result.
 * It receives the job and a function that sends a message, which throws after the deadline or a disconnect.
 */
function serveJob(array $handlers): void
{
    $body = file_get_contents('php://input');
    if (!isSigned($body)) {
        http_response_code(401);
        return;
    }
    header('Content-Type: application/x-ndjson');
    header('X-Accel-Buffering: no'); // Otherwise, nginx buffers the stream.
    while (ob_get_level() > 0 && ob_end_clean()); // So does output_buffering in php.ini.
    ini_set('display_errors', '0'); // A warning would corrupt the stream.
    ignore_user_abort(true); // Otherwise, PHP exits on a disconnect and skips finally blocks.
    register_shutdown_function(reportFatalError(...));

    $request = json_decode($body, flags: JSON_THROW_ON_ERROR);
    $message = isset($request->probe) ? ['ready' => true] : run($handlers, $request->job);
    try {
        write($message);
    } catch (Throwable $e) {
        // An error would repeat finished work. With NaN, the job completes and its result is discarded.
        write(['log' => "cannot encode the result: {$e->getMessage()}", 'level' => 'warn']);
        echo '{"result":NaN}', "\n";
    }
}

// Returns the final message.
function run(array $handlers, object $job): array
{
    if (!isset($handlers[$job->type])) {
        // The job may come from newer code, so it waits for a deployment without using an attempt.
        return ['error' => "$job->type has no handler", 'kind' => 'handler_not_started'];
    }
    $deadline = (float) date_create($job->deadline)->format('U.u');
    set_time_limit(max(1, (int) ceil($deadline - time()))); // The default is 30 seconds.
    $send = function (mixed ...$message) use ($deadline): void {
        write($message);
        if (connection_aborted() || microtime(true) > $deadline) {
            throw new RuntimeException(connection_aborted() ? 'the agent disconnected' : 'the handler reached its deadline');
        }
    };
    try {
        return ['result' => $handlers[$job->type]($job, $send)];
    } catch (Throwable $e) {
        error_log((string) $e);
        return ['error' => $e->getMessage(), 'kind' => $e::class, 'permanent' => $e instanceof PermanentJobException];
    }
}

// Reports errors that cannot be caught, such as exceeding memory_limit. Without a final message, the
// retry would wait for the deadline.
function reportFatalError(): void
{
    $error = error_get_last();
    if (in_array($error['type'] ?? null, [E_ERROR, E_COMPILE_ERROR], strict: true)) {
        write(['error' => $error['message'], 'kind' => 'fatal']);
    }
}

function write(array $message): void
{
    echo json_encode($message, JSON_THROW_ON_ERROR | JSON_INVALID_UTF8_SUBSTITUTE) . "\n";
    flush();
}

// Checks a Standard Webhooks signature. During a key rotation, the header has several.
function isSigned(string $body): bool
{
    $secret = getenv('PUSH_KEY') ?: throw new RuntimeException('PUSH_KEY is not set');
    $key = base64_decode(substr($secret, strlen('whsec_')), strict: true);
    $id = $_SERVER['HTTP_WEBHOOK_ID'] ?? '';
    $sent = (int) ($_SERVER['HTTP_WEBHOOK_TIMESTAMP'] ?? 0);
    $signatures = explode(' ', $_SERVER['HTTP_WEBHOOK_SIGNATURE'] ?? '');
    $expected = 'v1,' . base64_encode(hash_hmac('sha256', "$id.$sent.$body", $key, binary: true));
    return abs(time() - $sent) <= 300 && array_filter($signatures, fn ($s) => hash_equals($expected, $s));
}
