<?php

declare(strict_types=1);

namespace Tests;

abstract class TestCase extends \Illuminate\Foundation\Testing\TestCase
{
    use CreatesApplication;

    protected function setUp(): void
    {
        parent::setUp();
        $this->alterSystem('BEGIN TEST');
        $this->beforeApplicationDestroyed(fn () => $this->alterSystem('END TEST'));
    }

    /** Uses its own connection, because a fault rule never matches the connection that added it. */
    protected function alterSystem(string $statement): void
    {
        $connection = app('db.factory')->make(config('database.connections.mysql'));
        $connection->unprepared("ALTER SYSTEM $statement");
        $connection->disconnect();
    }
}
