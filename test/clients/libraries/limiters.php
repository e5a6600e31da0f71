<?php
// SPDX-License-Identifier: Apache-2.0
// Laravel's rate limiters for test_libraries.py, which describes the protocol on stdin and stdout.
require 'Illuminate/Cache/autoload.php';
require 'Illuminate/Redis/autoload.php';

use Illuminate\Cache\{RateLimiter, RedisStore, Repository};
use Illuminate\Redis\RedisManager;

// As in a new application's config/database.php: the cache has database 1.
function connect(object $config): RedisManager
{
    $server = ['host' => $config->host, 'port' => $config->port];
    return new RedisManager(null, 'phpredis', [
        'options' => ['prefix' => 'laravel_database_'],
        'default' => $server + ['database' => '0'],
        'cache' => $server + ['database' => '1'],
    ]);
}

// Each call connects anew, as a PHP request does.
function run(object $config, string $action, string $key): mixed
{
    $redis = connect($config);
    $cache = new Repository(new RedisStore($redis, 'laravel_cache', 'cache'));
    $limiter = new RateLimiter($cache);
    return match ("$config->name $action") {
        'laravel hit' => $limiter->attempt($key, $config->limit, fn () => true, $config->seconds),
        'laravel reset' => $limiter->clear($key),
        'laravel flush' => $cache->flush(),
        'laravel-throttle hit' => $redis->throttle($key)->block(0)->allow($config->limit)->every($config->seconds)
            ->then(fn () => true, fn () => false),
        'laravel-throttle reset' => $redis->del($key),
    };
}

while ($line = fgets(STDIN)) {
    try {
        echo json_encode(['result' => run(...json_decode($line))]), "\n";
    } catch (Throwable $error) {
        echo json_encode(['error' => (string) $error]), "\n";
    }
}
