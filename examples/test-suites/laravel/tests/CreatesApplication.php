<?php

declare(strict_types=1);

namespace Tests;

use Illuminate\Database\DatabaseServiceProvider;
use Illuminate\Foundation\Application;
use Illuminate\Foundation\Bootstrap\LoadConfiguration;
use Illuminate\Support\Facades\Facade;
use Illuminate\Testing\ParallelTestingServiceProvider;

/** The part of a Laravel application that the tests need: its configuration and its database. */
trait CreatesApplication
{
    public function createApplication(): Application
    {
        $app = new Application(dirname(__DIR__));
        $app->bootstrapWith([LoadConfiguration::class]);
        Facade::setFacadeApplication($app);
        $app->register(DatabaseServiceProvider::class);
        $app->register(ParallelTestingServiceProvider::class);
        $app->boot();
        return $app;
    }
}
