<?php
// phpMyAdmin's settings for phpmyadmin.py.
$cfg['Servers'] = [1 => ['host' => '127.0.0.1', 'port' => getenv('PORT'), 'auth_type' => 'cookie']];
$cfg['blowfish_secret'] = str_repeat('x', 32);
$cfg['TempDir'] = getenv('HOME');
$cfg['VersionCheck'] = false;
$cfg['SendErrorReports'] = 'never';
