<?php

// Run in the directory of phpunit.xml: borealis-node playground run -- phpunit

declare(strict_types=1);

namespace Tests;

use Illuminate\Support\Facades\DB;

/** The column request_id is unique, so a test would fail on another test's order. */
final class OrderTest extends TestCase
{
    public function testTheReplicaHasTheFixtureButNotTheNewOrder(): void
    {
        DB::table('orders')->insert(['request_id' => 'fixture']);
        $this->alterSystem('SYNC READER');

        DB::table('orders')->insert(['request_id' => 'a']);
        $this->assertSame(['fixture'], DB::table('orders')->pluck('request_id')->all());
        $this->assertSame(2, DB::table('orders')->useWritePdo()->count());
    }

    public function testADeadlockIsRetried(): void
    {
        $this->alterSystem('SIMULATE ERROR 1213 BEFORE WRITE ON orders');
        DB::transaction(fn () => DB::table('orders')->insert(['request_id' => 'a']), attempts: 2);
        $this->assertSame(1, DB::table('orders')->useWritePdo()->count());
    }
}
