# What rails.py has ActiveRecord do.
require "logger"
require "active_record"

Base = ActiveRecord::Base
ActiveRecord::Migration.verbose = false

def use(database)
  Base.establish_connection(adapter: "mysql2", host: "127.0.0.1", port: ENV["PORT"], username: ENV["DBUSER"],
                            password: ENV["MYSQL_PWD"], database: database, encoding: "utf8mb4")
end

def say(title)
  found = yield
  (found.is_a?(String) ? found : found.to_json).each_line { |line| puts "#{title} → #{line}" unless line.match?(/^(#|$)/) }
rescue StandardError => e
  puts "#{title} → #{e.class}: #{e.message}"
end

def dump = ActiveRecord::SchemaDumper.dump(Base.connection, StringIO.new).string

def there_and_back(database)
  use database
  File.write("schema.rb", schema = dump)
  say("#{database}: dump") { schema.gsub(/^#(?= Could|  )/, "") }
  use "#{database}_loaded"
  say("#{database}: load") { load "./schema.rb" }
  say("#{database}: dump again") { dump == schema }
end

class Create < ActiveRecord::Migration[6.1]
  def change
    create_table :users, comment: "who logs in" do |t|
      t.string :email, null: false, collation: "utf8mb4_bin", index: { unique: true }
      t.string :name, limit: 60, default: "it's me", comment: "shown"
      t.boolean :admin, default: false, null: false
      t.decimal :credit, precision: 10, scale: 2, default: 0
      t.float :score, default: 1.5
      t.unsigned_integer :visits, default: 0
      t.json :settings
      t.binary :token, limit: 16
      t.virtual :domain, type: :string, as: "substring_index(email, '@', -1)", stored: true
      t.virtual :theme, type: :string, as: "json_unquote(json_extract(settings, '$.theme'))"
      t.datetime :seen_at, precision: 6, default: -> { "CURRENT_TIMESTAMP(6)" }
      t.integer :lock_version, default: 0, null: false
      t.check_constraint "credit >= 0", name: "solvent"
    end
    create_table :posts do |t|
      t.references :user, null: false, foreign_key: { on_delete: :cascade }
      t.references :subject, polymorphic: true
      t.string :title
      t.text :body, size: :medium
      t.date :day
      t.timestamps
      t.index :body, type: :fulltext
      t.index %i[title day], length: { title: 20 }, order: { day: :desc }, comment: "lists"
    end
    create_table(:tags, id: :string, charset: "latin1", options: "ROW_FORMAT=DYNAMIC") { |t| t.time :at, precision: 3 }
    create_join_table :posts, :tags
  end
end

class Alter < ActiveRecord::Migration[6.1]
  def change
    rename_column :posts, :title, :headline
    change_column_default :users, :visits, from: 0, to: 1
    change_column_null :posts, :headline, false, "none"
    change_column_comment :users, :name, from: "shown", to: "as shown"
    change_table_comment :posts, from: nil, to: "what is written"
    change_table(:posts, bulk: true) { |t| t.integer :likes, default: 0, after: :headline; t.index :likes }
    add_index :posts, :day, name: "by_day", algorithm: :inplace
    rename_index :posts, "by_day", "daily"
    add_reference :posts, :editor, foreign_key: { to_table: :users, on_delete: :nullify }
    add_check_constraint :posts, "likes between 0 and 1000 or day is null", name: "modest"
    rename_table :tags, :labels
  end
end

class User < Base; has_many :posts; end
class Post < Base; belongs_to :user; end

def migrate(direction, version)
  all = [Create.new("Create", 1), Alter.new("Alter", 2)]
  ActiveRecord::Migrator.new(direction, all, Base.connection.schema_migration, version).migrate.map(&:name)
end

use "rails"
say("up") { migrate(:up, 2) }
say("down") { migrate(:down, 0) }
say("up again") { migrate(:up, 2) }
say("create") { User.create!(email: "ann@example.com", name: "Änn 😀", settings: { theme: "dark" }).reload.as_json(except: :seen_at) }
say("posts") { 3.times.map { |n| User.first.posts.create!(headline: "p#{n}", body: "garden #{n}", day: Date.new(2024, 1, n + 1)).id } }
say("upsert") { User.upsert_all([{ id: 1, email: "ann@example.com", credit: 5 }, { id: 2, email: "b@example.org", credit: 1 }]); User.pluck(:id, :credit, :domain) }
say("insert or skip") { User.insert_all([{ id: 2, email: "c@example.org" }]); User.count }
say("duplicate") { User.create!(id: 9, email: "ann@example.com") }
say("check") { User.first.update!(credit: -1) }
say("foreign key") { Post.create!(id: 9, user_id: 99, headline: "x") }
say("too long") { User.first.update!(name: "x" * 61) }
say("stale") { one, other = User.first, User.first; one.update!(visits: 5); other.update!(visits: 6) }
say("savepoint") { User.transaction(isolation: :read_committed) { User.lock.first.increment!(:visits); User.transaction(requires_new: true) { Post.delete_all; raise ActiveRecord::Rollback } }; [User.first.visits, Post.count] }
say("join") { User.left_joins(:posts).group(:email).order(:email).count("posts.id") }
say("eager") { User.eager_load(:posts).order(:id).limit(1).map { |user| user.posts.size } }
say("update with a join") { Post.joins(:user).where(users: { admin: false }).order(:id).limit(2).update_all(likes: 3) }
say("average") { Post.average(:likes) }
say("timeout hint") { Post.optimizer_hints("MAX_EXECUTION_TIME(5000)").where(day: Date.new(2024, 1, 2)..).ids.sort }
say("fixtures") { Base.connection.insert_fixtures_set({ "labels" => [{ "id" => "a" }, { "id" => "b", "at" => "01:02:03.5" }] }, ["labels"]); Base.connection.select_value("SELECT COUNT(*) FROM labels") }
say("truncate") { Base.connection.truncate_tables("labels", "posts_tags"); Base.connection.select_value("SELECT COUNT(*) FROM labels") }
there_and_back "rails"
use "legacy"
say("legacy: as it is") { dump.lines.grep(/"code"|check_constraint/).join }
# ActiveRecord cannot load what MySQL says of texts in these expressions, nor of bits.
Base.connection.execute("ALTER TABLE book DROP CHECK sane, ALTER flag DROP DEFAULT, ALTER code SET DEFAULT (uuid())")
there_and_back "legacy"
