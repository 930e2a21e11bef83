<phpunit bootstrap="tests/bootstrap.php" cacheResult="false" failOnEmptyTestSuite="true">
  <testsuites>
    <testsuite name="orders">
      <directory>tests</directory>
    </testsuite>
  </testsuites>
</phpunit>
