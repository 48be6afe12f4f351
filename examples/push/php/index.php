<?php

declare(strict_types=1);

// Your users call this route. It enqueues a job.
function enqueue(string $body): array
{
    $orrery = getenv('ORRERY_ADDR') ?: 'http://127.0.0.1:7700';
    $report = json_decode($body, flags: JSON_THROW_ON_ERROR);
    $response = file_get_contents("$orrery/v1/jobs", context: stream_context_create(['http' => [
        'method' => 'POST',
        'header' => 'Content-Type: application/json',
        'content' => json_encode(['type' => 'report.build', 'payload' => $report]),
    ]])) ?: throw new RuntimeException('cannot enqueue the job');
    return [202, ['id' => json_decode($response)->id]];
}

// The agent calls this route. It runs the job.
function handle(string $body): array
{
    if (!isSigned($body)) {
        return [401, ['error' => 'invalid signature']];
    }
    $report = json_decode($body)->job->payload;
    if ($report->pages < 0 || $report->pages > 100) {
        return [200, ['error' => 'pages must be from 0 to 100', 'permanent' => true]];
    }
    for ($page = 0; $page < $report->pages; $page++) {
        usleep(10_000); // Do the real work here.
    }
    return [200, ['result' => ['file' => "{$report->title}.pdf"]]];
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

ini_set('display_errors', '0'); // Otherwise, PHP reports an exception with status 200.
$body = file_get_contents('php://input');
[$status, $response] = match ([$_SERVER['REQUEST_METHOD'], $_SERVER['REQUEST_URI']]) {
    ['POST', '/reports'] => enqueue($body),
    ['POST', '/jobs'] => handle($body),
    default => [404, ['error' => 'not found']],
};
header('Content-Type: application/json', response_code: $status);
echo json_encode($response);
