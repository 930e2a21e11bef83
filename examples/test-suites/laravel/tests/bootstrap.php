<?php

// Loads Debian's php-laravel-framework. An application has Composer's vendor/autoload.php instead.

declare(strict_types=1);

require_once 'Illuminate/autoload.php';
require_once __DIR__ . '/CreatesApplication.php';
require_once __DIR__ . '/TestCase.php';
