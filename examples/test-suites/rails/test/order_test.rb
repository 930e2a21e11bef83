# frozen_string_literal: true

# Run in the directory of borealis.toml: borealis-node playground run -- ruby test/order_test.rb
require_relative "test_helper"

# The column request_id is unique, so a test would fail on another test's order.
class OrderTest < ActiveSupport::TestCase
  test "an order is stored" do
    Order.create!(request_id: "a")
    assert_equal 2, Order.count
  end

  test "the replica has the fixture, but not the new order" do
    Order.create!(request_id: "a")
    ActiveRecord::Base.connected_to(role: :reading) do
      assert_equal ["fixture"], Order.pluck(:request_id)
    end
  end

  test "a conflict stores nothing" do
    alter_system "SIMULATE ERROR 1213 BEFORE COMMIT ON orders"
    assert_raises(ActiveRecord::Deadlocked) { Order.create!(request_id: "a") }
    assert_equal 1, Order.count
  end
end
