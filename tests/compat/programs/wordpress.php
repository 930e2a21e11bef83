<?php
// Installs WordPress by its own installer and uses it through its own functions; one line for each thing done.
[, $place, $port, $user, $password, $database] = $argv;
foreach (['DB_NAME' => $database, 'DB_USER' => $user, 'DB_PASSWORD' => $password, 'DB_HOST' => "127.0.0.1:$port", 'DB_CHARSET' => 'utf8mb4', 'DB_COLLATE' => '',
    'ABSPATH' => "$place/", 'WP_INSTALLING' => true, 'WP_HTTP_BLOCK_EXTERNAL' => true, 'DISABLE_WP_CRON' => true, 'AUTOMATIC_UPDATER_DISABLED' => true, 'WP_SITEURL' => 'http://localhost', 'WP_HOME' => 'http://localhost',
    'WP_DEBUG' => false, 'SAVEQUERIES' => true] as $name => $value) define($name, $value);
foreach (['AUTH_KEY', 'SECURE_AUTH_KEY', 'LOGGED_IN_KEY', 'NONCE_KEY', 'AUTH_SALT', 'SECURE_AUTH_SALT', 'LOGGED_IN_SALT', 'NONCE_SALT'] as $name) define($name, $name);
$_SERVER += ['HTTP_HOST' => 'localhost', 'REQUEST_URI' => '/', 'SERVER_PROTOCOL' => 'HTTP/1.1', 'REQUEST_METHOD' => 'GET'];
function wp_mail() { return true; } // The installer writes to the administrator.
$table_prefix = 'wp_';
error_reporting(E_ERROR);
require ABSPATH . 'wp-settings.php';
require ABSPATH . 'wp-admin/includes/upgrade.php';
function out($name, $value) { echo $name, ' ', json_encode($value, JSON_UNESCAPED_UNICODE | JSON_UNESCAPED_SLASHES), "\n"; }
function names($query) { return array_map(fn($post) => $post->post_title, (new WP_Query($query + ['suppress_filters' => true, 'post_status' => 'any']))->posts); }

$wpdb->show_errors(false);
$done = wp_install('Blög 😀', 'ann', 'ann@localhost.test', true, '', 'secret');
out('installed', [is_int($done['user_id']), get_option('blogname'), get_option('db_version') == $wp_db_version, $wpdb->last_error]);
out('tables', $wpdb->get_col('SHOW TABLES'));
out('needs nothing', array_filter(dbDelta('all', false), fn($line) => !str_contains($line, 'Created')));
out('described', array_map(fn($column) => [$column->Field, $column->Type, $column->Null, $column->Key, $column->Extra], $wpdb->get_results("DESCRIBE $wpdb->posts")));
wp_set_current_user($done['user_id']);

$bob = wp_insert_user(['user_login' => 'bob', 'user_pass' => 'x', 'user_email' => 'bob@localhost.test', 'role' => 'author', 'first_name' => 'Bøb']);
out('same name', wp_insert_user(['user_login' => 'bob', 'user_pass' => 'x'])->get_error_code());
out('logged in', [wp_authenticate('ann', 'secret') instanceof WP_User, wp_authenticate('ann', 'wrong') instanceof WP_User]);
$news = wp_insert_term('Näws', 'category')['term_id'];
wp_insert_term('Sub', 'category', ['parent' => $news]);
for ($i = 1; $i <= 25; $i++) {
    $post = wp_insert_post(['post_title' => "Post $i" . ($i % 5 ? '' : ' ünique'), 'post_content' => str_repeat("Text '$i' \\ \"é\" ", $i), 'post_status' => $i % 7 ? 'publish' : 'draft', 'post_author' => $i % 3 ? $done['user_id'] : $bob,
        'post_date' => sprintf('2021-%02d-15 10:00:00', $i % 12 + 1), 'post_category' => [$i % 2 ? $news : 1], 'tags_input' => ['t' . $i % 4, 'all'], 'meta_input' => ['price' => $i * 1.5, 'color' => $i % 2 ? 'red' : 'blue']]);
    for ($j = 0; $j < $i % 4; $j++) wp_insert_comment(['comment_post_ID' => $post, 'comment_content' => "c$j", 'comment_author' => 'x', 'comment_approved' => $j ? 1 : 0, 'comment_date' => '2021-01-01 00:00:00']);
}
$query = new WP_Query(['posts_per_page' => 4, 'paged' => 2, 'orderby' => 'title', 'order' => 'DESC']);
out('page', [$query->found_posts, $query->max_num_pages, array_map(fn($post) => $post->post_title, $query->posts)]);
out('price', names(['meta_query' => ['relation' => 'AND', 'p' => ['key' => 'price', 'value' => [10, 20], 'type' => 'DECIMAL(10,2)', 'compare' => 'BETWEEN'], ['key' => 'color', 'value' => 'red']], 'orderby' => ['p' => 'DESC']]));
out('terms', names(['tax_query' => [['taxonomy' => 'category', 'terms' => $news], ['taxonomy' => 'post_tag', 'field' => 'slug', 'terms' => ['t1'], 'operator' => 'NOT IN']], 'orderby' => 'ID', 'posts_per_page' => 5]));
out('dates', names(['date_query' => [['after' => '2021-03-01', 'before' => ['year' => 2021, 'month' => 5], 'inclusive' => true]], 'orderby' => 'date title', 'nopaging' => true]));
out('search', names(['s' => 'unique', 'orderby' => 'ID']));
out('search phrase', names(['s' => "\"'12'\" text", 'orderby' => 'ID']));
out('most comments', names(['orderby' => ['comment_count' => 'DESC', 'ID' => 'ASC'], 'posts_per_page' => 3]));
out('counted', [wp_count_posts(), wp_count_comments(), count_users(), wp_count_terms(['taxonomy' => 'post_tag'])]);
out('categories', array_map(fn($term) => [$term->name, $term->count, $term->parent > 0], get_terms(['taxonomy' => 'category', 'hide_empty' => false])));
out('archive', substr_count(wp_get_archives(['echo' => false, 'show_post_count' => true]), '<li>'));
out('authors', array_map(fn($one) => $one->user_login, get_users(['has_published_posts' => true, 'orderby' => 'post_count', 'order' => 'DESC'])));
out('meta users', array_map(fn($one) => $one->user_login, get_users(['role__in' => ['author'], 'search' => '*b*', 'meta_key' => 'first_name', 'meta_value' => 'Bøb'])));

wp_update_post(['ID' => $post, 'post_title' => "O'Neil", 'post_content' => 'new']);
out('revisions', count(wp_get_post_revisions($post)));
out('meta', [update_post_meta($post, 'data', ['a' => [1, 'é']]) > 0, get_post_meta($post, 'data', true), delete_post_meta($post, 'color'), get_post_meta($post, 'color')]);
set_transient('t', ['x' => 1], 3600); update_option('o', str_repeat('ö', 70000)); wp_cache_flush();
out('options', [get_transient('t'), mb_strlen(get_option('o')), add_option('o', 1), delete_option('o'), get_option('o', 'none')]);
out('trash', [wp_trash_post($post)->post_status, get_post_status($post), wp_untrash_post($post)->post_status, wp_delete_post($post, true)->post_title, get_post($post)]);
out('sticky slug', wp_unique_post_slug('post-1', 0, 'publish', 'post', 0));
wp_delete_user($bob, $done['user_id']);
out('given away', count_user_posts($done['user_id']));
out('changed', dbDelta("CREATE TABLE {$wpdb->posts}x (id bigint(20) unsigned NOT NULL auto_increment, name varchar(20) NOT NULL default '', PRIMARY KEY  (id), KEY name (name))"));
out('widened', dbDelta("CREATE TABLE {$wpdb->posts}x (id bigint(20) unsigned NOT NULL auto_increment, name varchar(200) NOT NULL default '', more longtext NOT NULL, PRIMARY KEY  (id), KEY name (name(50)), KEY id_name (id,name))"));
out('too long', [$wpdb->insert($wpdb->options, ['option_name' => str_repeat('n', 300), 'option_value' => '']), $wpdb->insert($wpdb->options, ['option_name' => 'bytes', 'option_value' => "\xff\xfe"])]);
out('failed', array_values(array_filter([$wpdb->last_error])));
